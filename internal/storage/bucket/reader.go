package bucket

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"github.com/metrixml/metrix/internal/storage/scratch"
)

// CacheBytes is how much of an object a Reader keeps on this machine's disk, unless METRIX_CACHE or Limit says otherwise.
const CacheBytes = 64 << 30

// CacheLimit returns the limit that METRIX_CACHE sets, in bytes, or else CacheBytes.
func CacheLimit() (int64, error) {
	text := os.Getenv("METRIX_CACHE")
	if text == "" {
		return CacheBytes, nil
	}
	gib, err := strconv.ParseInt(text, 0, 32)
	if err != nil {
		return 0, fmt.Errorf("the variable METRIX_CACHE is %.40q; it must be a whole number of GiB, or 0 for no cache", text)
	}
	return gib << 30, nil
}

// Reader reads a large object, and caches what it has read on the local disk, up to a limit. The cache is a sparse file that
// processes share. Its bytes may be missing, damaged or left from an earlier object, so every read passes a function that
// validates them. A Reader is safe for concurrent use until it is closed.
//
// The cached part is always the beginning of the object, because every epoch reads all images, and would find nothing in an LRU
// cache. Spans that Ahead has announced wait in memory until they are used, and adjacent spans share a request. So even without
// a cache, an image is fetched once per use.
type Reader struct {
	folder *Folder
	name   string
	size   int64
	// version is the one that the object had when it was opened.
	version string
	limit   int64
	kept    *os.File // kept is the cache file. It is nil if it cannot be opened; its reads and writes then fail.
	// budget allows writes to the cache file while its disk keeps a reserve of free space.
	budget scratch.Budget
	ctx    context.Context
	cancel context.CancelFunc
	// fetches lets concurrent reads of one block share a request.
	fetches singleflight.Group
	misses  atomic.Int64 // misses counts the reads that neither the prefetcher nor the cache could serve.
	ahead   prefetcher
}

const blockBytes = 1 << 20 // blockBytes is the size of a request of fetchBlocks.

// samples is how many unannounced reads fetch only their own bytes. A caller that makes more such reads is taken to read the whole
// object, which is faster in blocks.
const samples = 256

// NewReader opens an object of the folder. Closing the Reader also closes the folder.
func (f *Folder) NewReader(ctx context.Context, name string) (*Reader, error) {
	limit, err := CacheLimit()
	if err != nil {
		return nil, err
	}
	a, err := f.store.Look(ctx, f.prefix+name)
	if err != nil {
		return nil, f.explain("read", name, err)
	}
	path := filepath.Join(f.Copies(), name)
	r := &Reader{folder: f, name: name, size: a.Size, version: a.Version, limit: limit, kept: openKept(path)}
	r.budget.Dir = filepath.Dir(path)
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	r.ahead.wanted = map[int64]*wanted{}
	return r, nil
}

// openKept opens the cache file of an object, or returns nil. A file of another user may be opened read-only.
func openKept(path string) *os.File {
	_ = os.MkdirAll(filepath.Dir(path), 0o777) // If this fails, so does the opening of the file.
	kept, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		kept, _ = os.Open(path) // Reading works without a cache file too.
	}
	return kept
}

// Name returns the address of the object, and Size returns its size in bytes.
func (r *Reader) Name() string { return r.folder.Address(r.name) }
func (r *Reader) Size() int64  { return r.size }

// Limit bounds the part of the object that is cached on the local disk. It must not be called concurrently with reads. The cached
// part is always the beginning, since repeated passes over the whole object would find nothing in an LRU cache.
func (r *Reader) Limit(bytes int64) { r.limit = bytes }

// Close cancels the prefetching, and closes the folder.
func (r *Reader) Close() error {
	r.cancel()
	r.ahead.fetchers.Wait()
	_ = r.kept.Close() // NFS reports a full quota here. The error does not matter, since readers validate the cache.
	return r.folder.Close()
}

// ReadAt reads directly from the store, without the cache. Nothing validates these bytes, so it fails if the object has been replaced.
func (r *Reader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.readRange(r.version, p, offset); err != nil {
		return 0, err
	}
	return len(p), nil
}

// readRange reads len(p) bytes of a version of the object from the store.
func (r *Reader) readRange(version string, p []byte, offset int64) error {
	if offset+int64(len(p)) > r.size {
		return fmt.Errorf("%s has only %d bytes: %w", r.Name(), r.size, io.ErrUnexpectedEOF)
	}
	return r.folder.Range(r.ctx, r.name, version, p, offset)
}

// Read reads len(p) bytes at an offset. It uses the prefetched or cached bytes if valid accepts them, and otherwise reads from
// the store.
func (r *Reader) Read(p []byte, offset int64, valid func([]byte) bool) error {
	// take copies the bytes from the prefetcher, if Ahead has announced them.
	if r.take(p, offset) && valid(p) {
		return nil
	}
	if _, err := r.kept.ReadAt(p, offset); err == nil && valid(p) {
		return nil
	}
	read := r.fetch
	// An object that fits the cache is read in whole blocks after many misses, provided that the disk has room (Take(0)). The
	// cache keeps whole blocks, so no byte is fetched twice.
	if r.size <= r.limit && r.misses.Add(1) > samples && r.kept != nil && r.budget.Take(0) {
		read = r.fetchBlocks
	}
	if err := read(p, offset); err != nil {
		return err
	}
	if !valid(p) {
		return fmt.Errorf("%s is damaged; copy it again", r.Name())
	}
	return nil
}

// fetch reads from the store, and caches the bytes if the disk has room. The read succeeds even if caching fails.
func (r *Reader) fetch(p []byte, offset int64) error {
	// The callers validate the bytes. So a run goes on if its pack is uploaded once more, with the same content.
	err := r.readRange(AnyVersion, p, offset)
	if err == nil && offset < r.limit {
		r.keep(p[:min(int64(len(p)), r.limit-offset)], offset)
	}
	return err
}

// keep writes bytes to the cache file while the disk has its reserve of free space. A quota shows only once it is full; keep then
// stops caching, and frees half of the file.
func (r *Reader) keep(p []byte, offset int64) {
	if !r.budget.Take(int64(len(p))) {
		return
	}
	_, err := r.kept.WriteAt(p, offset)
	// End stops all further caching, whatever the error. It is true only for its first caller, so the file is halved once.
	if err == nil || !r.budget.End() || !scratch.Full(err) {
		return
	}
	if info, err := r.kept.Stat(); err == nil {
		_ = r.kept.Truncate(info.Size() / 2) // Otherwise the next result that does not fit would empty the file.
	}
}

// fetchBlocks is like fetch, but fetches and caches the whole blocks in which the bytes lie.
func (r *Reader) fetchBlocks(p []byte, offset int64) error {
	for at := offset - offset%blockBytes; at < offset+int64(len(p)); at += blockBytes {
		b, err, _ := r.fetches.Do(fmt.Sprint(at), func() (any, error) {
			b := make([]byte, min(blockBytes, max(0, r.size-at)))
			return b, r.fetch(b, at)
		})
		if err != nil {
			return err
		}
		copy(p[max(0, at-offset):], b.([]byte)[max(0, offset-at):])
	}
	return nil
}

// PutFrom writes an object of size bytes, whole or not at all. It may read content in any order, and more than once.
func (f *Folder) PutFrom(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	return f.explain("write", name, f.store.Write(ctx, f.prefix+name, content, size))
}
