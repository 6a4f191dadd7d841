package dircache

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// InFlight is the number of folders that are listed at a time.
const InFlight = 32

// Scan lists folders through a cache, and is safe for concurrent use. A nil Scan asks the disk every time.
type Scan struct {
	ctx   context.Context
	cache *Cache
	open  func(dir string) (fs.ReadDirFile, error)
	// phase displays the progress. Its Add takes the items that are newly done, and those that are newly expected.
	phase *progress.Growing

	workingDir, resolvedWorkingDir string // These are the working folder, with its links and without.
}

// Begin begins a scan with the cache of a context, or else with a new cache. The caller must call End.
func Begin(ctx context.Context) *Scan {
	s := &Scan{ctx: ctx, phase: progress.LoggedGrowing("folders listed or files identified")}
	// With keeps a cache that the context already has.
	s.cache = With(ctx, new(Cache)).Value(contextKey{}).(*Cache)
	s.open = func(dir string) (fs.ReadDirFile, error) { return os.OpenFile(dir, os.O_RDONLY|onlyFolders, 0) }
	s.workingDir, _ = os.Getwd() // Without a working folder, relative paths will do.
	s.resolvedWorkingDir, _ = syscall.Getwd()
	return s
}

// End ends the display of progress.
func (s *Scan) End() { s.phase.End() }

// Err returns the error of the scan's context. Once it is not nil, callers must discard what they have concluded from other errors.
func (s *Scan) Err() error {
	if s == nil {
		return nil
	}
	return s.ctx.Err()
}

// absolute returns the key of a path in the cache. The system resolves ".." from the real working folder, so such a path is joined
// to the working folder without its links.
func (s *Scan) absolute(name string) string {
	name = filepath.Clean(name)
	switch {
	case filepath.IsAbs(name):
		return name
	case strings.HasPrefix(name, ".."):
		return filepath.Join(s.resolvedWorkingDir, name)
	}
	return filepath.Join(s.workingDir, name)
}

// Each calls ask for every index below n, up to InFlight at a time, since ask waits for the disk. It stops when the context is
// done.
func (s *Scan) Each(n int, ask func(i int)) {
	if s == nil {
		parallel.For(1, n, func(_, i int) { ask(i) })
		return
	}
	s.phase.Add(0, n)
	_ = parallel.Each(s.ctx, InFlight, n, func(i int) error { // The only error is the context's, which Err returns.
		ask(i)
		s.phase.Add(1, 0)
		return nil
	})
}

// List adds some folders to the cache. An error is not kept, so that ReadDir meets it again.
func (s *Scan) List(dirs []string) {
	if s == nil {
		return
	}
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return s.cache.get(s.absolute(dir)) != nil })
	s.Each(len(dirs), func(i int) { _, _ = s.list(dirs[i]) })
}

// ReadDir is os.ReadDir.
func (s *Scan) ReadDir(dir string) ([]fs.DirEntry, error) {
	if s == nil {
		return os.ReadDir(dir)
	}
	if s.Lacks(dir) {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: syscall.ENOENT}
	}
	if s.cache.get(s.absolute(dir)) == nil {
		s.List(s.withNextSiblings(dir))
	}
	f, err := s.list(dir)
	if err != nil {
		return nil, err
	}
	return f.dirEntries(dir), nil
}

// withNextSiblings returns a folder, and also its next siblings if the caller seems to go through all of them.
func (s *Scan) withNextSiblings(dir string) []string {
	const fewSubfolders = 4 // A caller that asks for at most this many subfolders may want only those.
	dirs := []string{dir}
	parent, index := s.entry(dir)
	if parent == nil {
		return dirs
	}
	if reads := parent.uncachedReads.Add(1); reads <= fewSubfolders {
		return dirs
	}
	above := filepath.Dir(s.absolute(dir))
	for i := index + 1; i < len(parent.entries) && len(dirs) < InFlight; i++ {
		if parent.entries[i].kind.IsDir() && !strings.HasPrefix(parent.name(i), ".") {
			dirs = append(dirs, filepath.Join(above, parent.name(i)))
		}
	}
	return dirs
}

// list returns a folder from the cache or the disk.
func (s *Scan) list(dir string) (*folder, error) {
	const entriesPerCall = 512 // Between two calls, the scan of a huge folder shows progress and notices cancellation.
	key := s.absolute(dir)
	if f := s.cache.get(key); f != nil || s.Err() != nil {
		return f, s.Err()
	}
	file, err := s.open(dir)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	var all, some []fs.DirEntry
	for err == nil {
		some, err = file.ReadDir(entriesPerCall)
		all = append(all, some...)
		err = cmp.Or(err, s.Err())
		// Adding nothing still shows that the scan is alive.
		s.phase.Add(0, 0)
	}
	if err != io.EOF {
		return nil, err
	}
	f := newFolder(idOf(info), all)
	s.cache.put(key, f)
	return f, nil
}
