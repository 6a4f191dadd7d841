// Package gocloud adds the object stores for which a program imports a driver of gocloud.dev/blob. The programs of this
// repository do not use it, since its modules would be a third of all that a build fetches.
package gocloud

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// store is a bucket.Store on a bucket of gocloud.dev/blob.
type store struct{ *blob.Bucket }

// Open is a bucket.Opener.
func Open(ctx context.Context, address string) (bucket.Store, error) {
	b, err := blob.OpenBucket(ctx, address)
	if err != nil {
		return nil, err
	}
	return store{b}, nil
}

func (s store) List(ctx context.Context, prefix string) (names []string, err error) {
	all := s.Bucket.List(&blob.ListOptions{Prefix: prefix})
	for {
		o, err := all.Next(ctx)
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return nil, absence(err)
		}
		names = append(names, o.Key)
	}
}

func (s store) Look(ctx context.Context, name string) (bucket.Object, error) {
	a, err := s.Attributes(ctx, name)
	if err != nil {
		return bucket.Object{}, absence(err)
	}
	version := a.ETag
	if version == "" { // A driver need not have ETags.
		version = fmt.Sprintf("%d-%d", a.Size, a.ModTime.UnixNano())
	}
	return bucket.Object{Size: a.Size, Version: version}, nil
}

// Read checks the version with a second request, since gocloud.dev has no conditional reads. The check follows the opening of the
// reader, which keeps the content that it has opened. An object that had the version before and after that also had it in between.
func (s store) Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error) {
	r, readErr := s.NewRangeReader(ctx, name, offset, length, nil)
	readErr = absence(readErr)
	if version == bucket.AnyVersion {
		return r, readErr
	}
	// A change is also the better explanation of a failed read: the range may lie beyond the end of the new object.
	current, versionErr := s.Look(ctx, name)
	if versionErr == nil && current.Version != version {
		versionErr = bucket.ErrChanged
	}
	if versionErr == nil {
		return r, readErr
	}
	if readErr == nil {
		_ = r.Close() // Closing a reader cannot lose data.
	}
	return nil, versionErr
}

func (s store) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	// An upload may have at most 10 000 parts, so a large object is cut into about 9000.
	partSize := max(8<<20, size/9000)
	options := &blob.WriterOptions{ContentType: "application/octet-stream", BufferSize: int(partSize)}
	return s.Upload(ctx, name, io.NewSectionReader(content, 0, size), options)
}

func (s store) Delete(ctx context.Context, name string) error {
	return absence(s.Bucket.Delete(ctx, name))
}

// absence makes the error of a missing object match fs.ErrNotExist.
func absence(err error) error {
	if gcerrors.Code(err) == gcerrors.NotFound {
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}
