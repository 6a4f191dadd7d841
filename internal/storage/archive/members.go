package archive

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// opener opens a member and returns its size.
type opener func() (io.ReadCloser, int64, error)

// member is a file or a folder in an archive, and its fs.FileInfo.
type member struct {
	path        string
	size        int64
	open        opener // open is nil for a folder.
	children    []*member
	list        func() []*member // list, if not nil, returns the children.
	content     io.ReaderAt      // content reads a file of a remote tree. It is nil for other members.
	extraMemory func() int64     // extraMemory, if not nil, returns the bytes that open needs besides those of the member.
}

func (m *member) workingMemory() int64 {
	if m.extraMemory == nil {
		return 0
	}
	return m.extraMemory()
}

func (m *member) Name() string       { return path.Base(m.path) }
func (m *member) Size() int64        { return m.size }
func (m *member) IsDir() bool        { return m.open == nil }
func (m *member) ModTime() time.Time { return time.Time{} }
func (m *member) Sys() any           { return nil }

func (m *member) Mode() fs.FileMode {
	if m.IsDir() {
		return fs.ModeDir
	}
	return 0
}

// members are the contents of an archive that lists its files by name. A path that is not UTF-8 is also found as disk.Text
// writes it, which is how tables and embedding files name it.
type members map[string]*member

func newMembers() members { return members{".": {path: "."}} }

func (all members) find(name string) *member { return all[name] }

const maxName = 4096 // bytes

// unknownSize is the size of a member that has to be opened to learn its size.
const unknownSize = -1

// add adds a file with a slash-separated name, and the folders above it.
func (all members) add(name string, size int64, open opener) error {
	switch {
	case len(name) > maxName:
		return fmt.Errorf("the name %.60q is longer than the limit of %d bytes; make the archive again", name, maxName)
	case path.IsAbs(name) || slices.Contains(strings.Split(name, "/"), ".."):
		return fmt.Errorf("the member %q leads out of the archive; make it again with relative names without \"..\"", name)
	case size < 0 || size > MaxBytes: // Only a reader of this member is refused, since it may be unrelated to the images.
		open = failing(errTooLarge(size))
	}
	m := &member{path: path.Clean(name), size: size, open: open}
	// The loop registers the file, and then each missing folder above it, until it reaches a folder that exists. If it meets a
	// name that is taken, also by a file where a folder is needed, it ends in the error below.
	for all[m.path] == nil && all[disk.Text(m.path)] == nil {
		all[m.path] = m
		all[disk.Text(m.path)] = m
		folder := path.Dir(m.path)
		parent := all[folder]
		if parent != nil && parent.IsDir() && parent.path == folder {
			parent.children = append(parent.children, m)
			return nil
		}
		m = &member{path: folder, children: []*member{m}}
	}
	return fmt.Errorf("the member %q is a duplicate; make the archive again with each name once, or unpack it", name)
}

// unreadable opens a member of a kind that is not supported.
func unreadable(kind string) opener { return failing(errUnreadable(kind)) }

func errUnreadable(kind string) error {
	return fmt.Errorf("it is %s, which cannot be read in place; unpack the archive", kind)
}

func errTooLarge(size int64) error {
	return fmt.Errorf("it expands to %d MiB, and the limit is %d MiB; unpack the archive", uint64(size)>>20, MaxBytes>>20)
}

func failing(why error) opener {
	return func() (io.ReadCloser, int64, error) { return nil, 0, damagedError{why} }
}
