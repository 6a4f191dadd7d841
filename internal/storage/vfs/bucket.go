package vfs

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// inBucket is a Folder in an object store. The interface Folder (vfs.go) has the contract of each method. An object's version is a
// text that the store changes whenever the object is replaced, and store.Look returns it with the size.
type inBucket struct{ store *bucket.Folder }

// InBucket returns an open folder of an object store as a Folder. Closing either closes both.
func InBucket(store *bucket.Folder) Folder { return inBucket{store} }

// Address returns the URL of an object.
func (b inBucket) Address(name string) string { return b.store.Address(name) }

// List returns all objects below dir, also those in its subfolders, with names relative to dir.
func (b inBucket) List(ctx context.Context, dir string) ([]Entry, error) {
	prefix := dir
	if dir != "" {
		prefix += "/"
	}
	objects, err := b.store.Entries(ctx, prefix)
	entries := make([]Entry, len(objects))
	for i, o := range objects {
		entries[i] = Entry{Name: strings.TrimPrefix(o.Name, prefix), Regular: true, Object: o.Object}
	}
	return entries, err
}

// Globber lists the folder once, and returns a function that matches a pattern against that listing.
func (b inBucket) Globber(ctx context.Context) (func(pattern string) []string, error) {
	all, err := b.store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	return func(pattern string) (names []string) {
		for _, name := range all {
			if matches, _ := path.Match(pattern, name); matches { // The only error is an invalid pattern.
				names = append(names, name)
			}
		}
		return names
	}, nil
}

// Stat returns the size and the version of an object.
func (b inBucket) Stat(ctx context.Context, name string) (bucket.Object, error) {
	return b.store.Look(ctx, name)
}

// Stamp returns the object's version, which changes when it is replaced.
func (b inBucket) Stamp(ctx context.Context, name string) (string, error) {
	o, err := b.store.Look(ctx, name)
	return o.Version, err
}

// Reach returns an error if the store does not answer, or refuses the request.
func (b inBucket) Reach(ctx context.Context) error {
	_, err := b.store.List(ctx, bucket.ProbePrefix) // Any prefix with few objects would do.
	return err
}

// Open opens the current version of an object. Each read is a request, which fails once the object has been replaced or ctx has ended.
func (b inBucket) Open(ctx context.Context, name string) (*File, error) {
	o, err := b.store.Look(ctx, name)
	if err != nil {
		return nil, err
	}
	content := io.NewSectionReader(rangeReader{ctx, b.store, name, o.Version}, 0, o.Size)
	return &File{SectionReader: content, close: func() error { return nil }, remote: true}, nil
}

// rangeReader reads one version of an object, with one request for each range.
type rangeReader struct {
	ctx     context.Context
	store   *bucket.Folder
	name    string
	version string
}

// ReadAt fills all of dst or fails. The SectionReader of Open keeps the range within the object.
func (r rangeReader) ReadAt(dst []byte, offset int64) (int, error) {
	if err := r.store.Range(r.ctx, r.name, r.version, dst, offset); err != nil {
		return 0, err
	}
	return len(dst), nil
}

// ReadAll returns the content of an object, and refuses one of more than limit bytes.
func (b inBucket) ReadAll(ctx context.Context, name string, limit int64) ([]byte, error) {
	content, _, err := b.store.ReadVersion(ctx, name, limit)
	return content, err
}

// ReadFile is like ReadAll, but also returns the version.
func (b inBucket) ReadFile(ctx context.Context, name string, limit int64) (content []byte, version string, err error) {
	return b.store.ReadVersion(ctx, name, limit)
}

// ReadUnchanged downloads an object, and calls read with the copy. It fails unless the object still has the version in found, a result
// of Stat. The copy is a file without a name, of which a kill leaves nothing.
func (b inBucket) ReadUnchanged(ctx context.Context, name string, found bucket.Object, read func(*os.File) error) error {
	cache := scratch.Cache()
	if err := os.MkdirAll(cache, 0o777); err != nil {
		return err
	}
	file, err := os.CreateTemp(cache, "shard-")
	if err != nil {
		return err
	}
	defer file.Close()
	_ = os.Remove(file.Name()) // The open file stays usable without its name. If this fails, it can be read all the same.
	// scratch.Writer empties the cache and goes on if the disk is full.
	if err := b.store.Copy(ctx, scratch.Writer{File: file}, name, found); err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return read(file)
}

// Local downloads an object into a temporary folder, calls read with its path, and deletes it again. copyIn says whether that folder
// is in the cache or in TMPDIR.
func (b inBucket) Local(ctx context.Context, name string, copyIn TempDir, read func(path string) error) error {
	parent := ""
	if copyIn == InCache {
		parent = scratch.Cache()
	}
	temp, err := scratch.NewFolder(parent)
	if err != nil {
		return err
	}
	defer temp.Remove() //nolint:errcheck // A copy that stays is in nobody's way.
	local := filepath.Join(temp.Path, filepath.FromSlash(name))
	if err := b.store.Get(ctx, name, local); err != nil {
		return err
	}
	return read(local)
}

// WriteFile creates or replaces an object with content from memory.
func (b inBucket) WriteFile(ctx context.Context, name string, content []byte) error {
	return b.store.WriteSmall(ctx, name, content)
}

// Write creates or replaces an object with what fill writes. The unnamed parameter gives the permissions of a file, which objects
// lack.
func (b inBucket) Write(ctx context.Context, name, _ string, fill func(*os.File) error) error {
	return upload(fill, func(file *os.File, size int64) error { return b.store.PutFrom(ctx, name, file, size) })
}

// UploadIf uploads what fill writes, but only if the object still has the given version, which may be bucket.Absent. Otherwise the
// error is a bucket.ErrChanged.
func UploadIf(ctx context.Context, to *bucket.Folder, name, version string, fill func(*os.File) error) error {
	return upload(fill, func(file *os.File, size int64) error { return to.PutIf(ctx, name, file, size, version) })
}

// upload has fill write a temporary file in the cache, and passes it to send. The file has no name, so a kill leaves nothing of it.
func upload(fill func(*os.File) error, send func(file *os.File, size int64) error) error {
	cache := scratch.Cache()
	// fill is called only once, so space is freed beforehand if the cache's disk is nearly full.
	scratch.MakeRoom(cache)
	file, err := os.CreateTemp(cache, "part")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return err
	}
	err = fill(file)
	if scratch.Full(err) {
		scratch.Free(cache) // The next try then has more room.
		return fmt.Errorf("an upload does not fit into the cache: %w; repeat the command, or set XDG_CACHE_HOME to a larger disk", err)
	}
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return send(file, info.Size())
}

// parallelDeletes is the number of objects that are deleted at a time.
const parallelDeletes = 16

// Remove deletes objects, several at a time.
func (b inBucket) Remove(ctx context.Context, names ...string) error {
	return parallel.Each(ctx, parallelDeletes, len(names), func(i int) error { return b.store.Delete(ctx, names[i]) })
}

// Store returns the folder in its object store.
func (b inBucket) Store() *bucket.Folder { return b.store }

// Close releases the connections.
func (b inBucket) Close() error { return b.store.Close() }
