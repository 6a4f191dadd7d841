package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// onDisk is a Folder in a file system. The interface (vfs.go) has the full contract of each method. The methods ignore their
// contexts, since calls to a file system cannot be cancelled.
type onDisk struct {
	dir    string // If it is empty, each name is a path of its own.
	cached bool   // Reads may be answered from the cache of a network file system.
}

// OnDisk returns the folder at a path. It need not be closed. If the path is empty, each name is a path of its own.
func OnDisk(dir string) Folder { return onDisk{dir: dir} }

// OnCachedDisk is OnDisk for input files that no other machine is writing. On a network file system, it saves a request for each read.
func OnCachedDisk(dir string) Folder { return onDisk{dir: dir, cached: true} }

// Address returns the path of a file.
func (d onDisk) Address(name string) string {
	if d.dir == "" {
		return name // Cleaning it would drop a linked folder before "..".
	}
	return filepath.Join(d.dir, filepath.FromSlash(name))
}

// pathToRead returns the path of a file. Unless d is cached, it first refreshes what a network file system has cached of the file's
// folder, so that this machine sees the changes of others.
func (d onDisk) pathToRead(name string) string {
	if d.cached {
		return d.Address(name)
	}
	return disk.Fresh(d.Address(name))
}

// List returns the entries of the subfolder dir. A missing folder has none, and is no error.
func (d onDisk) List(_ context.Context, dir string) ([]Entry, error) {
	found, err := os.ReadDir(d.pathToRead(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	entries := make([]Entry, len(found))
	for i, e := range found {
		entries[i] = Entry{Name: e.Name(), Regular: e.Type().IsRegular()}
	}
	return entries, err
}

// Globber returns a function that finds the names that match a pattern of path.Match.
func (d onDisk) Globber(context.Context) (func(pattern string) []string, error) {
	if !d.cached {
		disk.Fresh(filepath.Join(d.dir, "*")) // Fresh refreshes all the names in the folder of its argument.
	}
	files := os.DirFS(d.dir)
	return func(pattern string) []string {
		names, _ := fs.Glob(files, pattern) // The only error is an invalid pattern.
		return names
	}, nil
}

// Stat returns the size of a file, and the time of its last change as its version. A bucket.Object describes files on a disk too.
func (d onDisk) Stat(_ context.Context, name string) (bucket.Object, error) {
	info, err := os.Stat(d.pathToRead(name))
	if err != nil {
		return bucket.Object{}, err
	}
	return bucket.Object{Size: info.Size(), Version: fmt.Sprint(info.ModTime().UnixNano())}, nil
}

// Stamp returns a text that changes when a file is written or replaced. It includes the inode, so it also changes when the folder is
// copied, and must not be stored. A subfolder counts as a missing file.
func (d onDisk) Stamp(_ context.Context, name string) (string, error) {
	info, err := os.Stat(d.pathToRead(name))
	if err != nil {
		return "", err
	}
	if info.IsDir() {
		return "", &fs.PathError{Op: "stat", Path: d.Address(name), Err: fs.ErrNotExist}
	}
	return disk.Stamp(info), nil
}

// Reach returns an error if the folder cannot be read now, or is empty.
func (d onDisk) Reach(context.Context) error {
	f, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return nil // The address is that of a file, which could be opened.
	}
	_, err = f.Readdirnames(1)
	if errors.Is(err, io.EOF) { // An empty folder may be a mount point without its volume.
		return fmt.Errorf("%s is empty", d.dir)
	}
	return err
}

// Open opens a file for reading parts of it, and the caller must close it. disk.Open, here and below, refuses anything but a plain
// file, since opening a pipe would wait for its writer.
func (d onDisk) Open(_ context.Context, name string) (*File, error) {
	file, size, err := disk.Open(d.pathToRead(name))
	if err != nil {
		return nil, err
	}
	return &File{SectionReader: io.NewSectionReader(file, 0, size), close: file.Close}, nil
}

// ReadAll returns the content of a file, and refuses one of more than limit bytes, also if it grows past that during the read.
func (d onDisk) ReadAll(_ context.Context, name string, limit int64) ([]byte, error) {
	file, size, err := disk.Open(d.pathToRead(name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if size > limit {
		return nil, fmt.Errorf("%s has %d bytes, more than expected", d.Address(name), size)
	}
	content := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead)) // With this room, ReadFrom never grows the buffer.
	if _, err := content.ReadFrom(io.LimitReader(file, limit)); err != nil {
		return nil, err
	}
	if int64(content.Len()) == limit {
		if extra, _ := file.Read(make([]byte, 1)); extra > 0 {
			return nil, fmt.Errorf("%s has over %d bytes, more than expected", d.Address(name), limit)
		}
	}
	return content.Bytes(), nil
}

// ReadFile is ReadAll with a version, which differs whenever the content does.
func (d onDisk) ReadFile(ctx context.Context, name string, limit int64) (content []byte, version string, err error) {
	content, err = d.ReadAll(ctx, name, limit)
	return content, string(content), err // The content is its own version, since NFS caches the times of files.
}

// ReadUnchanged calls read with the open file. It fails if the file then differs from found, the result of an earlier Stat. Such a
// change is reported in place of read's error.
func (d onDisk) ReadUnchanged(ctx context.Context, name string, found bucket.Object, read func(*os.File) error) error {
	file, _, err := disk.Open(d.pathToRead(name))
	if err != nil {
		return err
	}
	defer file.Close()
	err = read(file)
	now, statErr := d.Stat(ctx, name)
	if statErr == nil && now != found {
		return fmt.Errorf("%s has changed while it was read", d.Address(name))
	}
	return errors.Join(err, statErr)
}

// Local calls read with the file's own path. Only a bucket needs the TempDir, for a copy.
func (d onDisk) Local(_ context.Context, name string, _ TempDir, read func(path string) error) error {
	return read(d.pathToRead(name))
}

// WriteFile creates or replaces a file, whole or not at all, and syncs it. Unlike Write, it neither makes nor syncs the file's folder.
func (d onDisk) WriteFile(_ context.Context, name string, content []byte) error {
	if err := disk.WriteDurably(d.Address(name), content); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Write creates or replaces a file with what fill writes, whole or not at all. The file gets the permissions of the file named
// permissionsOf, if that exists. fill must not close the file.
func (d onDisk) Write(_ context.Context, name, permissionsOf string, fill func(*os.File) error) error {
	dir := filepath.Dir(d.Address(name))
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	err := disk.WriteLike(d.Address(name), d.Address(permissionsOf), func(file *os.File) error {
		if err := fill(file); err != nil {
			return err
		}
		return file.Sync()
	})
	if err != nil {
		return err
	}
	_ = disk.Sync(dir) // Some network file systems cannot sync a folder.
	return nil
}

// Remove deletes files. Missing ones are no error.
func (d onDisk) Remove(_ context.Context, names ...string) error {
	for _, name := range names {
		err := os.Remove(d.Address(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Store returns nil, which tells callers that the folder is not in a bucket.
func (onDisk) Store() *bucket.Folder { return nil }

func (onDisk) Close() error { return nil }
