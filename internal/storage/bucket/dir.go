package bucket

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// dir is a Store in a local folder, for tests: file:///FOLDER.
type dir string

// metadataEnding ends the names of the files in which releases up to 0.7.0 stored an object's metadata. They are not objects.
const metadataEnding = ".attrs"

// OpenDir makes a store of a folder. If the folder is missing, the first write creates it.
func OpenDir(path string) Store { return dir(path) }

func (d dir) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// List implements Store.
func (d dir) List(_ context.Context, prefix string) (names []string, err error) {
	err = filepath.WalkDir(string(d), func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // The file was deleted meanwhile.
			return nil
		}
		name := Name(path, string(d))
		if err == nil && e.Type().IsRegular() && strings.HasPrefix(name, prefix) && !strings.HasSuffix(name, metadataEnding) && !disk.Unfinished(name) {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// Look implements Store.
func (d dir) Look(_ context.Context, name string) (Object, error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return Object{}, err
	}
	if info.IsDir() { // As in a bucket, a folder is not an object.
		return Object{}, &fs.PathError{Op: "stat", Path: d.path(name), Err: fs.ErrNotExist}
	}
	return Object{Size: info.Size(), Version: disk.Stamp(info)}, nil
}

// Read implements Store. Write replaces a file by a rename, so an open file keeps its content.
func (d dir) Read(_ context.Context, name, version string, offset, length int64) (io.ReadCloser, error) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && version != AnyVersion && disk.Stamp(info) != version {
		err = ErrChanged
	}
	if err != nil {
		_ = f.Close() // Nothing was written.
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, length), f}, nil
}

// Write implements Store.
func (d dir) Write(_ context.Context, name string, content io.ReaderAt, size int64) error {
	path := d.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return disk.Write(path, func(f *os.File) error {
		_, err := io.Copy(f, io.NewSectionReader(content, 0, size))
		return err
	})
}

// Delete implements Store.
func (d dir) Delete(_ context.Context, name string) error {
	_ = os.Remove(d.path(name) + metadataEnding)
	return os.Remove(d.path(name))
}

// Close implements Store.
func (d dir) Close() error { return nil }
