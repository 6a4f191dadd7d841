package archive

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// remoteFolder is a folder whose files are not on this machine.
type remoteFolder struct {
	dir     string
	members members
}

// Remote returns a tree that has only the folder dir, an absolute path, with the files that Add gives it. It reads a tar file only
// from a listing; see Show.
func Remote(dir string) *Tree {
	return &Tree{remote: &remoteFolder{dir: dir, members: newMembers()}}
}

// Add adds a file with a slash-separated name to the folder of a remote tree. It must not run concurrently with reads of the tree.
func (t *Tree) Add(name string, content io.ReaderAt, size int64) error {
	// A member is read in requests of at most this many bytes.
	const request = 8 << 20
	err := t.remote.members.add(name, size, func() (io.ReadCloser, int64, error) {
		return io.NopCloser(bufio.NewReaderSize(io.NewSectionReader(content, 0, size), int(min(size, request)))), size, nil
	})
	if err == nil {
		t.remote.members[path.Clean(name)].content = content
	}
	return err
}

// statFile is os.Stat of the tree's own files, outside of archives.
func (t *Tree) statFile(name string) (fs.FileInfo, error) {
	if err := t.knownError("stat", name); err != nil {
		return nil, err
	}
	if t == nil || t.remote == nil {
		return os.Stat(name)
	}
	below, inside := strings.CutPrefix(filepath.Clean(name), t.remote.dir)
	found := t.remote.members.find(path.Clean("." + filepath.ToSlash(below)))
	if !inside || found == nil {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return found, nil
}

// indexRemote is index for an archive of a remote tree.
func (m *mount) indexRemote(t *Tree) (err error) {
	if !IsParquet(m.path) {
		return fmt.Errorf("%s cannot be read in a bucket; copy the dataset to a disk", m.path)
	}
	m.contents, err = openParquet(t, m)
	return err
}
