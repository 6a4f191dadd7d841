// Package gocloud adds the object stores for which a program imports a driver of gocloud.dev/blob. The programs of this
// repository do not use it, since its modules would be a third of all that a build fetches.
package gocloud

import (
	"context"
	"errors"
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
	return bucket.Object{Size: a.Size, Version: a.ETag}, nil
}

func (s store) Read(ctx context.Context, name, _ string, offset, length int64) (io.ReadCloser, error) {
	r, err := s.NewRangeReader(ctx, name, offset, length, nil)
	if err != nil {
		return nil, absence(err)
	}
	return r, nil
}

func (s store) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	options := &blob.WriterOptions{ContentType: "application/octet-stream", BufferSize: int(max(8<<20, size/9000))} // at most 10 000 parts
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
