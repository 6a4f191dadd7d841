package bucket

import (
	"bytes"
	"context"
	"fmt"
)

// maxSmallBytes is the size limit of ReadSmall, in bytes.
const maxSmallBytes = 1 << 20

// ReadSmall returns the content of an object of up to 1 MiB.
func (f *Folder) ReadSmall(ctx context.Context, name string) ([]byte, error) {
	return f.readUpTo(ctx, name, maxSmallBytes)
}

func (f *Folder) readUpTo(ctx context.Context, name string, limit int64) ([]byte, error) {
	content, _, err := f.ReadVersion(ctx, name, limit)
	return content, err
}

// ReadVersion returns the content of an object, and its version for WriteIf. It refuses an object of more than limit bytes.
func (f *Folder) ReadVersion(ctx context.Context, name string, limit int64) (_ []byte, version string, err error) {
	var content bytes.Buffer
	err = f.withCurrentVersion(ctx, name, func(o Object) error {
		version = o.Version
		content.Reset()
		if o.Size > limit {
			return fmt.Errorf("%s has %d bytes, more than expected", f.Address(name), o.Size)
		}
		content.Grow(int(o.Size) + bytes.MinRead) // With this room, the buffer never grows while it is filled.
		return f.fetch(ctx, name, o.Version, &content, 0, o.Size)
	})
	if err != nil {
		return nil, Absent, err
	}
	return content.Bytes(), version, nil
}

// WriteSmall writes a byte slice as an object, whole or not at all.
func (f *Folder) WriteSmall(ctx context.Context, name string, content []byte) error {
	return f.explain("write", name, f.store.Write(ctx, f.prefix+name, bytes.NewReader(content), int64(len(content))))
}
