// Package vfs is one interface to a folder, whether that is on a disk or in a bucket. An address is a path, or a URL such as
// s3://BUCKET/FOLDER. The name of a file is relative to its folder, with slashes.
//
// A Folder can neither rename nor append, because a bucket cannot. What relies on these has one protocol for a disk and another for a
// bucket, and chooses by Folder.Store: the step log, the publishing of a checkpoint or an index, and the commit of parts.
//
// Both implementations pass the tests in conformance_test.go, that of a bucket also on each simulated service.
package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Folder is a folder on a disk or in a bucket. It need not exist, and is safe for concurrent use.
//
// The error about a missing file is an fs.ErrNotExist. Reads see what other machines have written, also on a network file system.
// A context ends only the requests to a bucket: a call to a disk cannot be interrupted.
type Folder interface {
	// Address returns the path or the URL of a file.
	Address(name string) string

	// List returns the entries of the subfolder dir, or of the folder itself if dir is empty. A missing folder has none. Where a disk
	// lists the name of a further subfolder, a bucket lists all the files in it.
	List(ctx context.Context, dir string) ([]Entry, error)
	// Globber returns a function that finds the names that match a valid pattern of path.Match. A bucket is listed once, by this call.
	Globber(ctx context.Context) (glob func(pattern string) []string, err error)
	// Stat returns the size and the version of a file. On a disk, the version is the time of the last change.
	Stat(ctx context.Context, name string) (bucket.Object, error)
	// Stamp returns a text that changes when a file is replaced, without reading it. A subfolder counts as a missing file. Unlike the
	// version of Stat, a stamp also changes when a folder is copied to another disk, so it must not be stored.
	Stamp(ctx context.Context, name string) (string, error)
	// Reach returns an error if the folder cannot be read now. On a disk, the address may be that of a file, and a folder that is
	// missing or empty is an error, since it may be a mount point without its volume.
	Reach(ctx context.Context) error

	// Open opens a file for reading parts of it, until ctx ends. In a bucket, each read is a request, and fails with
	// bucket.ErrChanged once the file has been replaced. On a disk, the open file keeps its content.
	Open(ctx context.Context, name string) (*File, error)
	// ReadAll returns the whole content of a file, which may be replaced meanwhile. It refuses a file of more than limit bytes.
	ReadAll(ctx context.Context, name string, limit int64) ([]byte, error)
	// ReadFile is like ReadAll, but also returns a version, which differs for other content. On a disk, the version is the content
	// itself, since NFS caches the times of files.
	ReadFile(ctx context.Context, name string, limit int64) (content []byte, version string, err error)
	// ReadUnchanged calls read with a file of this machine that has the content. It fails unless the file is still what Stat has found.
	ReadUnchanged(ctx context.Context, name string, found bucket.Object, read func(*os.File) error) error
	// Local calls read with a path on this machine: the file's own, or that of a temporary copy of an object.
	Local(ctx context.Context, name string, copyIn TempDir, read func(path string) error) error

	// WriteFile creates or replaces a file, whole or not at all. On a disk, the file is synced, and its folder must exist.
	WriteFile(ctx context.Context, name string, content []byte) error
	// Write creates or replaces a file with what fill writes, whole or not at all. fill may seek, and must not close the file.
	// On a disk, the folder is made and synced too, and the file gets the permissions of the file named model, if that exists.
	Write(ctx context.Context, name, model string, fill func(*os.File) error) error
	// Remove deletes files in any order. Missing ones are no error.
	Remove(ctx context.Context, names ...string) error

	// Store returns the folder in its object store, for what only a store can do. It returns nil on a disk.
	Store() *bucket.Folder
	// Close releases the connections.
	Close() error
}

// TempDir says where Folder.Local keeps its copy.
type TempDir int

const (
	InTMPDIR TempDir = iota // InTMPDIR is for small files, which must be readable even if the cache is full.
	InCache                 // InCache is for large files, since TMPDIR may be in memory.
)

// Entry is one result of Folder.List.
type Entry struct {
	// Name is relative to the folder that was listed.
	Name string
	// Regular is false for a subfolder, a symbolic link or a device.
	Regular bool
	// Object has the size and the version if the listing includes them, as that of S3 does. Otherwise the version is empty.
	bucket.Object
}

// File is a file that is open for reading.
type File struct {
	*io.SectionReader
	close  func() error
	remote bool // Each read is a request.
}

// Close releases the file.
func (f *File) Close() error { return f.close() }

// Preload returns a reader for many small reads. It downloads an object of up to limit bytes into memory, with one request.
// Any other file is its own reader.
func (f *File) Preload(limit int64) (io.ReaderAt, error) {
	if !f.remote || f.Size() > limit {
		return f, nil
	}
	content := make([]byte, f.Size())
	_, err := io.ReadFull(io.NewSectionReader(f, 0, f.Size()), content)
	return bytes.NewReader(content), err
}

// Open opens the folder at an address. Close must be called.
func Open(ctx context.Context, address string) (Folder, error) {
	if !bucket.Is(address) {
		return OnDisk(address), nil
	}
	store, err := bucket.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	return InBucket(store), nil
}

// OpenParent opens the folder of the file at an address, and returns the file's name in it. Close must be called.
func OpenParent(ctx context.Context, address string) (_ Folder, name string, err error) {
	if !bucket.Is(address) {
		return OnDisk(""), address, nil
	}
	parent, name := path.Split(address)
	if strings.HasSuffix(parent, "://") {
		return nil, "", fmt.Errorf("%s names a bucket and no file in it; write it like s3://BUCKET/photos.npy", address)
	}
	folder, err := Open(ctx, strings.TrimSuffix(parent, "/"))
	return folder, name, err
}

// With opens the folder at an address, calls use with it, and closes it.
func With(ctx context.Context, address string, use func(Folder) error) error {
	folder, err := Open(ctx, address)
	if err != nil {
		return err
	}
	return errors.Join(use(folder), folder.Close())
}
