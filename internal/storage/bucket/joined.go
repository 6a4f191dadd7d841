package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sort"
)

// NewJoinedReader is like NewReader, but reads the first sizes[i] bytes of each object as if they were one object called name.
func (f *Folder) NewJoinedReader(ctx context.Context, name string, objects []string, sizes []int64) (*Reader, error) {
	store := &joined{Store: f.store, starts: []int64{0}}
	for i, object := range objects {
		store.names = append(store.names, f.prefix+object)
		store.starts = append(store.starts, store.starts[i]+sizes[i])
	}
	return (&Folder{url: f.url, prefix: f.prefix, store: store}).NewReader(ctx, name)
}

// joined is a Store in which every name stands for the concatenation of the same objects. It has no versions, so those objects
// must be of a kind that is never replaced.
type joined struct {
	Store
	names  []string
	starts []int64 // starts has the offset of each object, and then the total size.
}

// Look implements Store.
func (j *joined) Look(context.Context, string) (Object, error) {
	return Object{Size: j.starts[len(j.names)]}, nil
}

// Read implements Store. It stops at the end of the object that holds the offset, and Folder.fetch continues from there.
func (j *joined) Read(ctx context.Context, _, _ string, offset, length int64) (io.ReadCloser, error) {
	i := sort.Search(len(j.names), func(i int) bool { return j.starts[i+1] > offset })
	if i == len(j.names) {
		return nil, io.ErrUnexpectedEOF
	}
	return j.Store.Read(ctx, j.names[i], AnyVersion, offset-j.starts[i], min(length, j.starts[i+1]-offset))
}

// Copy writes a whole object to dst, in one request if the connection holds. It fails if the object no longer has the version in o,
// which is a result of Look.
func (f *Folder) Copy(ctx context.Context, dst io.Writer, name string, o Object) error {
	err := f.fetch(ctx, name, o.Version, dst, 0, o.Size)
	if errors.Is(err, ErrChanged) {
		return fmt.Errorf("%s has changed while it was read", f.Address(name))
	}
	return err
}
