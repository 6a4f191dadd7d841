package bucket

import (
	"context"
	"io"

	"github.com/metrixml/metrix/internal/registry"
)

// Store is a bucket of an object store. Objects have names with slashes, from the bucket on. The error of what concerns one
// that is not there is an fs.ErrNotExist. It is safe for concurrent use.
type Store interface {
	// List returns the names that begin with prefix, sorted.
	List(ctx context.Context, prefix string) ([]string, error)
	Look(ctx context.Context, name string) (Object, error)
	// Read returns length bytes from an offset on. A version, if given, is that of the object which it must still be.
	Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error)
	// Write makes an object of size bytes, whole or not at all. Once it returns nil, readers find it.
	Write(ctx context.Context, name string, content io.ReaderAt, size int64, owner string) error
	Delete(ctx context.Context, name string) error
	Close() error
}

// Object is what a store knows of one.
type Object struct {
	Size    int64
	Version string // another one for other content
	Owner   string // that was noted with it
}

// Opener opens the store of an address, which has no path unless that names the bucket.
type Opener func(ctx context.Context, address string) (Store, error)

var others registry.List[Opener]

// Register says what opens the stores that are not built in. A program does it before anything else.
func Register(open Opener) { others.Add("opener of object stores", "others", nil, open) }
