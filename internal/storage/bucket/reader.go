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
// The object is usually a pack of images. The cached part is always its beginning, because every epoch reads all images, and would find
// nothing in an LRU cache. A caller can announce the byte ranges, or spans, that it will read next (Ahead, in prefetch.go). They are
// fetched in the background and wait in memory, and adjacent spans share a request. So even without a cache, an image is fetched only
// once per use.
//
// Read is the validated and cached way to read. ReadAt is for bytes that have no checksum, and always goes to the store.
type Reader struct {
	folder *Folder
	name   string // name is that of the object, within the folder.
	size   int64
	// version is the one that the object had when it was opened.
	version   string
	limit     int64    // limit is the number of bytes at the object's beginning that may be cached.
	cacheFile *os.File // cacheFile is nil if it cannot be opened; its reads and writes then fail.
	// budget allows writes to the cache file while its disk keeps a reserve of free space.
	budget scratch.Budget
	ctx    context.Context // ctx is for all requests. Only Close ends it, and not the context of NewReader.
	cancel context.CancelFunc
	// blockFetches lets concurrent reads of one block share a request.
	blockFetches singleflight.Group
	misses       atomic.Int64 // misses counts the reads that neither the prefetcher nor the cache could serve.
	ahead        prefetcher   // ahead holds the announced spans.
}

const blockBytes = 1 << 20 // blockBytes is the size of a request of fetchBlocks.

// missesBeforeBlocks is how many unannounced reads fetch only their own bytes. A caller that makes more such reads is taken to read the whole
// object, which is faster in blocks.
const missesBeforeBlocks = 256

// NewReader opens an object of the folder. Closing the Reader also closes the folder.
func (f *Folder) NewReader(ctx context.Context, name string) (*Reader, error) {
	limit, err := CacheLimit()
	if err != nil {
		return nil, err
	}
	object, err := f.store.Look(ctx, f.prefix+name)
	if err != nil {
		return nil, f.explain("read", name, err) // explain words the error as a sentence for the user.
	}
	path := filepath.Join(f.Copies(), name) // Copies is the local cache folder for this folder's objects.
	r := &Reader{folder: f, name: name, size: object.Size, version: object.Version, limit: limit, cacheFile: openCacheFile(path)}
	r.budget.Dir = filepath.Dir(path)
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	r.ahead.wanted = map[int64]*wantedSpan{}
	return r, nil
}

// openCacheFile opens the cache file of an object, or returns nil. A file of another user may be opened read-only.
func openCacheFile(path string) *os.File {
	_ = os.MkdirAll(filepath.Dir(path), 0o777) // If this fails, so does the opening of the file.
	cacheFile, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		cacheFile, _ = os.Open(path) // Reading works without a cache file too.
	}
	return cacheFile
}

// Name returns the address of the object, and Size returns its size in bytes.
func (r *Reader) Name() string { return r.folder.Address(r.name) }
func (r *Reader) Size() int64  { return r.size }

// Limit bounds the part of the object that is cached on the local disk. It must not be called concurrently with reads.
func (r *Reader) Limit(bytes int64) { r.limit = bytes }

// Close cancels the prefetching, and closes the folder.
func (r *Reader) Close() error {
	r.cancel()
	r.ahead.fetchers.Wait()
	_ = r.cacheFile.Close() // NFS reports a full quota here. The error does not matter, since readers validate the cache.
	return r.folder.Close()
}

// ReadAt reads directly from the store, without the cache. Nothing validates these bytes, so it fails if the object has been replaced.
func (r *Reader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.readRange(r.version, p, offset); err != nil {
		return 0, err
	}
	return len(p), nil
}

// readRange reads len(p) bytes of a version of the object from the store. AnyVersion takes whichever version is there.
func (r *Reader) readRange(version string, p []byte, offset int64) error {
	if offset+int64(len(p)) > r.size {
		return fmt.Errorf("%s has only %d bytes: %w", r.Name(), r.size, io.ErrUnexpectedEOF)
	}
	return r.folder.Range(r.ctx, r.name, version, p, offset)
}

// Read reads len(p) bytes at an offset. It uses the prefetched or cached bytes if valid accepts them, and otherwise reads from
// the store. It fails if valid rejects those bytes too.
func (r *Reader) Read(p []byte, offset int64, valid func([]byte) bool) error {
	// take copies the bytes from the prefetcher, if Ahead has announced them.
	if r.take(p, offset) && valid(p) {
		return nil
	}
	if _, err := r.cacheFile.ReadAt(p, offset); err == nil && valid(p) { // A part that was never cached reads as zeros, or fails.
		return nil
	}
	read := r.fetch
	if r.countMiss() {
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

// countMiss counts a read that has to go to the store, and reports whether whole blocks should be fetched. That is so after many
// misses, if the object fits the cache and the disk has room. The cache then keeps whole blocks, so no byte is fetched twice.
func (r *Reader) countMiss() (fetchBlocks bool) {
	if r.size > r.limit {
		return false
	}
	misses := r.misses.Add(1)
	// Taking no bytes from the budget only asks whether the disk has room.
	return misses > missesBeforeBlocks && r.cacheFile != nil && r.budget.Take(0)
}

// fetch reads from the store, and caches the bytes if the disk has room. The read succeeds even if caching fails.
func (r *Reader) fetch(p []byte, offset int64) error {
	// The callers validate the bytes. So a run goes on if its pack is uploaded once more, with the same content.
	err := r.readRange(AnyVersion, p, offset)
	if err == nil && offset < r.limit {
		r.writeCache(p[:min(int64(len(p)), r.limit-offset)], offset)
	}
	return err
}

// writeCache writes bytes to the cache file while the disk has its reserve of free space. A user's quota does not show in the free
// space, but only when a write fails. writeCache then stops caching, and frees half of the file.
func (r *Reader) writeCache(p []byte, offset int64) {
	if !r.budget.Take(int64(len(p))) {
		return
	}
	_, err := r.cacheFile.WriteAt(p, offset)
	if err == nil {
		return
	}
	isFirstFailure := r.budget.End() // Any error stops all further caching. Only the first one may halve the file.
	if !isFirstFailure || !scratch.Full(err) {
		return
	}
	if info, err := r.cacheFile.Stat(); err == nil {
		// This leaves room for the run's results. If one of them did not fit, scratch.WithRoom would empty the whole cache.
		_ = r.cacheFile.Truncate(info.Size() / 2)
	}
}

// fetchBlocks is like fetch, but fetches and caches the whole blocks in which the bytes lie.
func (r *Reader) fetchBlocks(p []byte, offset int64) error {
	for start := offset - offset%blockBytes; start < offset+int64(len(p)); start += blockBytes {
		block, err, _ := r.blockFetches.Do(fmt.Sprint(start), func() (any, error) {
			b := make([]byte, min(blockBytes, max(0, r.size-start)))
			return b, r.fetch(b, start)
		})
		if err != nil {
			return err
		}
		from := max(start, offset) // the first byte of the object that lies both in the block and in p
		copy(p[from-offset:], block.([]byte)[from-start:])
	}
	return nil
}
