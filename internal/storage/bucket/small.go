package bucket

import (
	"bytes"
	"context"
	"fmt"
)

// small is the most bytes of an object that is read into memory.
const small = 1 << 20

// ReadSmall returns the content of an object of up to 1 MiB.
func (f *Folder) ReadSmall(ctx context.Context, name string) ([]byte, error) {
	o, err := f.Look(ctx, name)
	if err != nil || o.Size == 0 {
		return nil, err
	}
	if o.Size > small {
		return nil, fmt.Errorf("%s has %d bytes, more than expected", f.Address(name), o.Size)
	}
	var content bytes.Buffer
	err = f.fetch(ctx, name, o.Version, &content, 0, o.Size)
	return content.Bytes(), err
}

// WriteSmall makes an object of bytes, whole or not at all.
func (f *Folder) WriteSmall(ctx context.Context, name string, content []byte) error {
	return f.explain("write", name, f.store.Write(ctx, f.prefix+name, bytes.NewReader(content), int64(len(content)), ""))
}
