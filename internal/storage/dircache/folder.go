package dircache

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// folder is the listing of a folder. An entry takes 12 bytes besides its name.
type folder struct {
	id ID
	// names has the names of all entries, one after the other.
	names         string
	entries       []entry      // entries are sorted by compareFolded.
	uncachedReads atomic.Int32 // uncachedReads counts the subfolders that a caller has had to wait for.
}

type entry struct {
	end  uint32      // end is the offset in folder.names at which the entry's name ends.
	kind fs.FileMode // kind has the type bits.
	// memo caches what was learnt about the file after the listing; see the flags followed and sniffed.
	memo atomic.Uint32
}

func newFolder(id ID, listed []fs.DirEntry) *folder {
	slices.SortFunc(listed, func(a, b fs.DirEntry) int { return compareFolded(a.Name(), b.Name()) })
	f := &folder{id: id, entries: make([]entry, len(listed))}
	var names []byte
	for i, e := range listed {
		names = append(names, e.Name()...)
		f.entries[i].end = uint32(len(names))
		f.entries[i].kind = e.Type()
	}
	f.names = string(names)
	return f
}

func (f *folder) name(i int) string {
	if i == 0 {
		return f.names[:f.entries[0].end]
	}
	return f.names[f.entries[i-1].end:f.entries[i].end]
}

// find returns the index of a name among the entries, or -1. absent says that no file system would find the name either. A name
// that is not listed may still exist: some file systems ignore case or the encoding of accents, and some hide folders such as
// .snapshot.
func (f *folder) find(name string) (index int, absent bool) {
	// So only an ASCII name without a leading dot can be absent, and only if no entry has it in another case.
	absent = !strings.HasPrefix(name, ".") && utf8.RuneCountInString(name) == len(name)
	i := sort.Search(len(f.entries), func(i int) bool { return compareFolded(f.name(i), name) >= 0 })
	for ; i < len(f.entries) && compareFolded(f.name(i), name) == 0; i++ {
		if f.name(i) == name {
			return i, false
		}
		absent = false
	}
	return -1, absent
}

// compareFolded compares names without the bit that tells the cases of an ASCII letter apart.
func compareFolded(a, b string) int {
	const lower = 'a' - 'A'
	for i := range min(len(a), len(b)) {
		if a[i]|lower != b[i]|lower {
			return cmp.Compare(a[i]|lower, b[i]|lower)
		}
	}
	return cmp.Compare(len(a), len(b))
}

// dirEntries returns the listing as os.ReadDir of dir would.
func (f *folder) dirEntries(dir string) []fs.DirEntry {
	values := make([]dirEntry, len(f.entries))
	all := make([]fs.DirEntry, len(f.entries))
	for i := range all {
		values[i] = dirEntry{&dir, f.name(i), f.entries[i].kind}
		all[i] = &values[i]
	}
	slices.SortFunc(all, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return all
}

type dirEntry struct {
	dir  *string
	name string
	kind fs.FileMode
}

func (e *dirEntry) Name() string               { return e.name }
func (e *dirEntry) IsDir() bool                { return e.kind.IsDir() }
func (e *dirEntry) Type() fs.FileMode          { return e.kind }
func (e *dirEntry) Info() (fs.FileInfo, error) { return os.Lstat(filepath.Join(*e.dir, e.name)) }
