package bucket

import (
	"context"
	"io"

	"github.com/metrixml/metrix/internal/registry"
)

// Store is a bucket of an object store. The names of objects are slash-separated paths from the root of the bucket. The error
// for a missing object matches fs.ErrNotExist. A Store is safe for concurrent use.
type Store interface {
	// List returns the names that begin with prefix, sorted.
	List(ctx context.Context, prefix string) ([]string, error)
	// Look returns the size and the version of an object.
	Look(ctx context.Context, name string) (Object, error)
	// Read returns length bytes from an offset on. Unless version is AnyVersion, they are bytes of that version of the object. If
	// the object has another version by now, the error matches ErrChanged.
	Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error)
	// Write makes an object of size bytes, whole or not at all. Once it returns nil, readers find it.
	Write(ctx context.Context, name string, content io.ReaderAt, size int64) error
	Delete(ctx context.Context, name string) error
	Close() error
}

// AnyVersion lets a read take whichever version an object has. Two such reads may get bytes of different versions.
const AnyVersion = ""

// Object is the metadata of an object.
type Object struct {
	Size    int64
	Version string // Version changes when the content does.
}

// Opener opens the store of an address, which has no path unless that names the bucket.
type Opener func(ctx context.Context, address string) (Store, error)

// others has the Opener that Register has set, if any.
var others registry.List[Opener]

// Register sets the Opener for the stores that are not built in. A program must call it before anything else.
func Register(open Opener) { others.Add("opener of object stores", "others", nil, open) }
