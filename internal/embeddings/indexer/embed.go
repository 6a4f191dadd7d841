package indexer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// These methods of indexing, one task's state while it builds an index, read and embed its images. A row is an index into w.images and
// w.table, and k an index into a list of rows. A lookahead (prefetch.go) prefetches such a list: reach(k) is called before rows[k] is
// read, and finish once some rows are no longer needed.
//
// The key of an image, table.Contents[i], is a hash of its file's contents. A zero key has two meanings, one after the other:
//
//   - Before the image is read, its key is not known yet. readKeys, embedBlock or load reads it.
//   - After that, the file cannot be used. leaveOut has reported it and cleared its key, and the image gets no vector.
//
// An element of w.images is a setImage: the image with the index at in its split. The partial file, w.partial, collects the vectors by key.

// maxFaults is how many files a disk may fail to deliver. Beyond that, the disk is at fault and the command fails.
const maxFaults = 20

// readKeys reads the keys of the given rows, in parallel.
func (w *indexing) readKeys(ctx context.Context, rows []int) error {
	if len(rows) == 0 {
		return ctx.Err()
	}
	// The second argument is how often each image will be read. It is 0 in a pack whose index has the keys, and the same for all rows.
	ahead := w.lookahead(rows, w.readsForKey(rows[0]))
	defer ahead.close()
	countHashed := progress.Begin(ctx, "images hashed", len(rows))
	return parallel.Each(ctx, w.threads, len(rows), func(k int) error {
		defer countHashed(1)
		ahead.reach(k)
		defer ahead.finish(k, k+1)
		return w.readKey(ctx, rows[k])
	})
}

// embedRows embeds the given rows and adds their vectors to the partial file. Either all rows have their keys, or none has.
// It calls embedded with the number of rows of each finished block.
func (w *indexing) embedRows(ctx context.Context, rows []int, embedded func(n int)) error {
	if len(rows) == 0 {
		return ctx.Err()
	}
	// hashReads is how often each image is read only to be hashed. The prefetcher must know of all reads, including the one for pixels.
	hashReads := w.readsForSums(rows[0])
	if w.lacksKey(rows[0]) {
		hashReads += w.readsForKey(rows[0])
	}
	ahead := w.lookahead(rows, 1+hashReads)
	defer ahead.close()
	w.embedded += len(rows)
	// Blocks cuts the rows into blocks [lo, hi), and gives each to one of the encoder's embedders. These may run concurrently.
	return w.encoder.Blocks(ctx, len(rows), func(ctx context.Context, e *evaluate.Embedder, lo, hi int) error {
		defer embedded(hi - lo)
		defer ahead.finish(lo, hi)
		// Hashing reads the files before embedBlock loads any image, so their prefetch must begin here.
		if hashReads > 0 {
			ahead.reach(lo)
		}
		return w.embedBlock(ctx, e, rows[lo:hi], func(k int) { ahead.reach(lo + k) })
	})
}

// embedBlock embeds the images of some rows, and adds their vectors to the partial file at once. It calls beforeLoad(k) before it
// loads the image of rows[k].
func (w *indexing) embedBlock(ctx context.Context, e *evaluate.Embedder, rows []int, beforeLoad func(k int)) error {
	// An image whose features are cached is not loaded, so its key must be read here.
	if e.Cache != nil {
		for _, row := range rows {
			if w.lacksKey(row) {
				w.table.Contents[row], _ = w.images[row].key() // load reports the error
			}
		}
	}
	dim := w.encoder.Dim
	embeddings := make([]float32, len(rows)*dim)
	// Sum is the hash that names an image in the feature cache, and Intact says whether its vector may be stored there. An image without
	// a key is unusable, and has no place in the cache.
	err := e.EmbedSource(ctx, embeddings, len(rows), evaluate.Source{
		Sum: func(k int) (string, error) {
			if w.lacksKey(rows[k]) {
				return "", nil
			}
			im := w.images[rows[k]]
			return im.split.Sum(im.at)
		},
		Intact: func(k int) bool { return !w.lacksKey(rows[k]) },
		Load: func(ctx context.Context, pixels []float32, k int) error {
			beforeLoad(k)
			clear(pixels) // An image that is left out stays blank.
			return w.load(ctx, pixels, rows[k], e.Transform)
		},
	})
	if err != nil {
		return err
	}
	// All images have been read, so one without a key is unusable. The vectors of the others are compacted in place.
	var keys []vectors.Key
	usable := embeddings[:0]
	for k, row := range rows {
		if !w.lacksKey(row) {
			keys = append(keys, w.table.Contents[row])
			usable = append(usable, embeddings[k*dim:(k+1)*dim]...)
		}
	}
	return w.partial.Add(keys, usable)
}

// load prepares image i for the network, unless it is left out. The key is read before the pixels: if the file changes in
// between, the next update sees that.
func (w *indexing) load(ctx context.Context, pixels []float32, i int, t *dataset.Transform) error {
	if w.lacksKey(i) { // The key has not been read yet.
		if err := w.readKey(ctx, i); err != nil {
			return err
		}
		if w.lacksKey(i) { // The image is unusable.
			return nil
		}
	}
	return w.read(ctx, i, func(im setImage) error {
		img, err := im.split.Decode(im.at)
		if err != nil {
			return err
		}
		t.Eval(pixels, img) // This preprocesses the image as for an evaluation, and writes the network's input to pixels.
		// A faint image is nearly black, because its 16-bit file uses only the low bits. It is embedded, and counted for a warning.
		if why := im.split.Faint(im.at, img); why != "" {
			w.countFaint(why, w.table.Paths[i])
		}
		return nil
	})
}

// countFaint counts a faint image. The example is the first path in sorted order, whichever goroutine comes first.
func (w *indexing) countFaint(why, path string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	faint := w.faint[why]
	faint.count++
	if faint.example == "" || path < faint.example {
		faint.example = path
	}
	w.faint[why] = faint
}

// readKey hashes image i, and stores its key in the table. The key stays zero if the image is left out.
func (w *indexing) readKey(ctx context.Context, i int) error {
	return w.read(ctx, i, func(im setImage) (err error) {
		w.table.Contents[i], err = im.key()
		return err
	})
}

// read calls use, which reads image i, and retries it if a disk fails. An image whose file cannot be used is reported and loses
// its key. That is no error: the result is nil unless the command must fail.
func (w *indexing) read(ctx context.Context, i int, use func(setImage) error) error {
	// Waiting does not help against a denied permission. So that error is set aside, and Persistently sees nothing to retry.
	var permissionErr error
	err := dataset.Persistently(ctx, func() error {
		err := use(w.images[i])
		if errors.Is(err, fs.ErrPermission) {
			permissionErr = err
			return nil
		}
		return err
	})
	// A FileError concerns this one file. If the file existed at the start and is now out of reach, it is tried once more.
	var fileErr *dataset.FileError
	isOutOfReach := errors.As(err, &fileErr) && !fileErr.Broken // A broken file was read whole, but is no valid image.
	if isOutOfReach && w.images[i].existedAtStart {
		// checkVanished fails if many files have vanished, which means that the storage is down.
		if err := w.checkVanished(i); err != nil {
			return err
		}
		err = use(w.images[i]) // The network share may be back already.
	}
	err = cmp.Or(err, permissionErr)
	if err == nil {
		return nil
	}
	// An error in a pack, or one that is not about this file, fails the command.
	if isAboutFile := errors.As(err, new(*dataset.FileError)); w.images[i].packed || !isAboutFile {
		return err
	}
	return w.leaveOut(i, err, permissionErr != nil)
}

// leaveOut clears the key of image i, and reports why it cannot be read. It fails once the disk has had too many faults. isDenied
// says that the user has no permission to read the file.
func (w *indexing) leaveOut(i int, err error, isDenied bool) error {
	w.table.Contents[i] = vectors.Key{}
	w.mu.Lock()
	defer w.mu.Unlock()
	// While a shard is scanned, it is not yet known whether the image is a row of the dataset, so its error is only recorded.
	if isScanning := w.failures.inScan != nil; isScanning {
		w.failures.inScan[i] = cmp.Or(errors.Unwrap(err), err) // the cause alone, if the error wraps one
		return nil
	}
	w.show.Line("  skipped: %v", err)
	// A broken or missing file is simply left out. Any other file exists but cannot be read now: an update keeps its old vector, and
	// it counts as a fault of the disk unless permission was denied.
	if dataset.Unusable(err) {
		return nil
	}
	w.failures.unreadableNow = append(w.failures.unreadableNow, i)
	if !isDenied {
		w.failures.diskFaults++
	}
	if w.failures.diskFaults > maxFaults {
		return fmt.Errorf("%w, as for %d other files; check the disk or the share, and repeat the command to continue", err, w.failures.diskFaults-1)
	}
	return nil
}
