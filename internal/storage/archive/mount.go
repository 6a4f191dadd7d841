package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// mount is an archive that a Tree has opened, with the index of its members.
type mount struct {
	path  string
	info  fs.FileInfo
	gauge *prefetch.Gauge // gauge is told how long each read takes. It may be nil.

	once     sync.Once // once guards the indexing, which sets the following fields.
	file     *os.File  // file is nil if the archive is opened for each read.
	contents contents
	members  atomic.Pointer[memberList] // members is nil unless the archive is an uncompressed tar file.
	err      error
}

// mount returns the contents of an archive, which it indexes if the archive is new to the tree or has changed.
func (t *Tree) mount(file string, info fs.FileInfo) (contents, error) {
	if t == nil {
		t = new(Tree)
	}
	key := t.keyOf(file)
	fresh := &mount{path: file, info: info, gauge: t.Gauge()}
	known, _ := t.mounts.LoadOrStore(key, fresh)
	m := known.(*mount)
	if !m.unchanged(info) {
		t.mounts.Store(key, fresh) // The garbage collector closes the old file after its last reader.
		m = fresh
	}
	m.once.Do(func() { m.err = m.index(t) })
	if isDiskError(m.err) { // The disk may recover.
		t.mounts.CompareAndDelete(key, m)
	}
	return m.contents, m.err
}

// keyOf returns the key of an archive in Tree.mounts, so that a relative path and an absolute one share the archive's index.
func (t *Tree) keyOf(file string) string {
	if filepath.IsAbs(file) {
		return file
	}
	t.workingFolderOnce.Do(func() { t.workingFolder, _ = os.Getwd() }) // Without a working folder, the relative path will do.
	return filepath.Join(t.workingFolder, file)
}

func (m *mount) unchanged(now fs.FileInfo) bool {
	return m.info == now || os.SameFile(m.info, now) && m.info.Size() == now.Size() && m.info.ModTime().Equal(now.ModTime())
}

// index reads the contents of the archive, and leaves it open unless the tree has too many open files. A remote tree has its
// files in a bucket.
func (m *mount) index(t *Tree) (err error) {
	if t.remote != nil {
		return m.indexRemote(t)
	}
	// A Git LFS pointer is a short text in place of the real file. For such a file, CheckPlain always returns an error with advice.
	if disk.IsLFSPointer(disk.Head(m.path)) {
		return disk.CheckPlain(m.path)
	}
	m.file, err = os.Open(m.path)
	if err != nil {
		return err
	}
	m.contents, err = formatOf(m.path)(t, m)
	staysOpen := false
	if err == nil {
		openFiles := t.openFiles.Add(1)
		// For a gzip archive, indexing has replaced m.file by a temporary file with the decompressed tar. That file has no name by
		// which it could be opened again, so it stays open even beyond the limit.
		staysOpen = openFiles <= maxOpenFiles() || IsGzip(m.path)
	}
	if !staysOpen {
		_ = m.file.Close() // The file was only read.
		m.file = nil
	}
	if err != nil && !isDiskError(err) {
		return fmt.Errorf("%s: %v", m.path, err) // The result is not ErrDamaged, because no member is at fault.
	}
	return err
}

// ReadAt reads from the archive as it was indexed. It uses the file that was left open, or else the reader of a remote file,
// or else opens the file again and checks that it is unchanged.
func (m *mount) ReadAt(dst []byte, offset int64) (int, error) {
	defer m.gauge.Observe(time.Now(), len(dst))
	if m.file != nil {
		return m.file.ReadAt(dst, offset)
	}
	if remote, ok := m.info.(*member); ok {
		return remote.content.ReadAt(dst, offset)
	}
	file, err := os.Open(m.path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	if !m.unchanged(info) {
		return 0, &fs.PathError{Op: "read", Path: m.path, Err: errors.New("it changed while it was read")}
	}
	return file.ReadAt(dst, offset)
}

// isDiskError reports whether an error comes from the file system, and not from the content of an archive.
func isDiskError(err error) bool { return errors.As(err, new(*fs.PathError)) }
