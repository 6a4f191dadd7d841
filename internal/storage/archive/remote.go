package archive

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// remoteFolder is a folder whose files are not on this machine, but in a bucket. They are held like the members of an archive.
type remoteFolder struct {
	dir     string
	members members
}

// Remote returns a tree that has only the folder dir, an absolute path, with the files that Add gives it. Of the archives among
// them, it can index only Parquet files. For a tar file, Tree.Show must give it a listing of the members.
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
	if err == nil { // Beside the sequential reader, the member offers random access.
		t.remote.members[path.Clean(name)].content = content
	}
	return err
}

// statFile is like os.Stat for a path that leads through no archive. A remote tree looks the path up in its folder.
func (t *Tree) statFile(name string) (fs.FileInfo, error) {
	if err := t.knownError("stat", name); err != nil {
		return nil, err
	}
	if t == nil || t.remote == nil {
		return os.Stat(name)
	}
	// Members are named relative to the folder, and the folder itself is ".".
	below, err := filepath.Rel(t.remote.dir, name)
	isInside := err == nil && filepath.IsLocal(below)
	found := t.remote.members.find(filepath.ToSlash(below))
	if !isInside || found == nil {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return found, nil
}

// indexRemote reads the contents of m, an archive of a remote tree. It takes the place of mount.index.
func (m *mount) indexRemote(t *Tree) (err error) {
	if !IsParquet(m.path) {
		return fmt.Errorf("%s cannot be read in a bucket; copy the dataset to a disk", m.path)
	}
	m.contents, err = openParquet(t, m)
	return err
}
