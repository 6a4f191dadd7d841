package bucket

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// The methods of Folder take names relative to the folder. f.prefix turns them into the names of f.store, and f.explain words an error
// for the user, and leaves nil as it is.

// List returns the names of the objects that begin with prefix, sorted. The names are slash-separated and relative to the folder.
func (f *Folder) List(ctx context.Context, prefix string) ([]string, error) {
	names, err := f.store.List(ctx, f.prefix+prefix)
	for i, name := range names {
		names[i] = strings.TrimPrefix(name, f.prefix)
	}
	return names, f.explain("list", prefix, err)
}

// Put uploads a local file as an object, whole or not at all. Unlike PutFrom, it reports its progress if ctx has WithUploadProgress.
func (f *Folder) Put(ctx context.Context, name, path string) error {
	file, size, err := disk.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // nothing was written
	return f.explain("write", name, f.store.Write(ctx, f.prefix+name, withProgress(ctx, file), size))
}

// PutFrom writes an object of size bytes, whole or not at all. It may read content in any order, and more than once.
func (f *Folder) PutFrom(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	return f.explain("write", name, f.store.Write(ctx, f.prefix+name, content, size))
}

// Look returns the size and the version of an object. If the object is missing, the error is an fs.ErrNotExist.
func (f *Folder) Look(ctx context.Context, name string) (Object, error) {
	o, err := f.store.Look(ctx, f.prefix+name)
	return o, f.explain("read", name, err)
}

// Large objects are downloaded in parts of downloadPartBytes, with up to concurrentDownloads parts at a time.
const (
	downloadPartBytes   = 8 << 20
	concurrentDownloads = 8
)

// Get downloads an object to a local file, whole or not at all. It creates the file's folder if that is missing.
func (f *Folder) Get(ctx context.Context, name, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return f.withCurrentVersion(ctx, name, func(o Object) error { return f.download(ctx, name, o, path) })
}

// versionTries is how often the read of an object starts, if the object is replaced each time.
const versionTries = 5

// withCurrentVersion calls read with the metadata of an object. read must ask the store for exactly that version, so that it gets
// ErrChanged if the object is replaced meanwhile, as the log and the result of a run are. withCurrentVersion then starts again.
func (f *Folder) withCurrentVersion(ctx context.Context, name string, read func(Object) error) error {
	for try := 1; ; try++ {
		o, err := f.Look(ctx, name)
		if err == nil {
			err = read(o)
		}
		if try == versionTries || !errors.Is(err, ErrChanged) {
			return err
		}
	}
}

// download writes the version o of an object to a local file, in concurrent ranges.
func (f *Folder) download(ctx context.Context, name string, o Object, path string) error {
	// Rewrite puts the file in place only when it is complete. If the disk is full, it frees space and calls the function again.
	return disk.Rewrite(path, func(file *os.File) error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(concurrentDownloads)
		for at := int64(0); at < o.Size; at += downloadPartBytes {
			g.Go(func() error {
				err := f.fetch(ctx, name, o.Version, io.NewOffsetWriter(file, at), at, min(downloadPartBytes, o.Size-at))
				// Advance records that this process makes progress. The first part does not count, since a run that only polls
				// small objects has stalled.
				if err == nil && at > 0 {
					progress.Advance()
				}
				return err
			})
		}
		return g.Wait()
	})
}

// Keep returns the path of a local copy of an object. It downloads the object unless its current version is already cached.
func (f *Folder) Keep(ctx context.Context, name string) (path string, err error) {
	err = f.withCurrentVersion(ctx, name, func(o Object) error {
		// Copies is this folder's place in the local cache. Each version has its own path there, so a file that exists is current.
		path = filepath.Join(f.Copies(), "versions", url.PathEscape(o.Version), name)
		if _, err := os.Stat(path); err == nil {
			return nil
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			return err
		}
		return f.download(ctx, name, o, path)
	})
	if err != nil {
		return "", err
	}
	return path, nil
}

// Range reads len(dst) bytes of a version of an object, from an offset on. If the object has been replaced, the error is an ErrChanged.
func (f *Folder) Range(ctx context.Context, name, version string, dst []byte, offset int64) error {
	return f.fetch(ctx, name, version, (*sliceWriter)(&dst), offset, int64(len(dst)))
}

// sliceWriter is an io.Writer that fills a slice from its beginning. After each write, it is the part that is still unfilled.
type sliceWriter []byte

func (d *sliceWriter) Write(b []byte) (int, error) {
	n := copy(*d, b)
	*d = (*d)[n:]
	return n, nil
}

// fetch copies length bytes of a version of an object to dst, from an offset on. If a connection breaks, or the store delivers only a
// part, it resumes at the first missing byte. So the error of a copy counts only if its request has delivered nothing.
func (f *Folder) fetch(ctx context.Context, name, version string, dst io.Writer, offset, length int64) error {
	for length > 0 {
		r, err := f.store.Read(ctx, f.prefix+name, version, offset, length)
		if err != nil {
			return f.explain("read", name, err)
		}
		n, err := io.CopyN(dst, r, length)
		err = errors.Join(err, r.Close())
		if n == 0 {
			return f.explain("read", name, err)
		}
		offset, length = offset+n, length-n
	}
	return nil
}

// Delete deletes objects. An object that is already gone is not an error.
func (f *Folder) Delete(ctx context.Context, names ...string) error {
	for _, name := range names {
		if err := f.store.Delete(ctx, f.prefix+name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return f.explain("delete", name, err)
		}
	}
	return nil
}
