package indexer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/usererror"
)

// Progress is told what a user should know, by one goroutine at a time. How far the work is goes through the context (package progress).
type Progress interface {
	Line(format string, args ...any)
}

// maxFaults is how many files a disk may fail to deliver. Beyond that, it is not the files that are at fault.
const maxFaults = 20

// indexing is a file of vectors in the making.
type indexing struct {
	show    Progress
	encoder *serve.Encoder
	images  []setImage
	table   vectors.Table // its keys are zero for images that were not read yet, or cannot be
	partial *vectors.Partial
	threads int
	remote  bool // the images are in a bucket
	raw     bool // they are in a raw pack, so that reading a key reads the pixels

	mu     sync.Mutex // guards show and the following
	all    int
	unread []int            // images that are there but cannot be read now
	faults int              // those of them that are not for want of permission
	faint  map[string][]int // images of which next to nothing is left, by the reason
}

// Write embeds all images of a set and writes the file. Vectors that an
// interrupted command or the file of an update has are not computed again; they are the same, as the vector of an image depends
// on nothing but its contents. update may be nil.
func Write(ctx context.Context, e *serve.Encoder, show Progress, source Source, target *vectors.Target, update *Update) error {
	set, out := source.Set, target.Address
	images, table, err := listImages(e, source)
	if err != nil {
		return err
	}
	for _, name := range serve.DropLongColumns(&table) {
		show.Line("The column %q is not stored, because it has a cell of more than %d bytes.", name, serve.MaxCell)
	}
	w := &indexing{show: show, encoder: e, images: images, table: table, threads: e.Embedders[0].Threads, faint: map[string][]int{}}
	w.remote = bucket.Is(source.Data)
	_, w.raw = set.Packed()
	if w.partial, err = vectors.Begin(target.Path, e.Maker, e.Dim); err != nil {
		return usererror.Mark(err)
	}
	start := time.Now()
	if err := w.embed(ctx, set, out, update); err != nil {
		return errors.Join(err, w.partial.Close())
	}
	missing, err := w.partial.Finish(w.table)
	if err != nil {
		return err
	}
	if err := target.Publish(ctx, e.Maker, e.Dim); err != nil {
		return err
	}
	show.Line("%s: %d vectors of %d values, %.0f images/s", out, w.table.Len()-len(missing), e.Dim, float64(w.all)/time.Since(start).Seconds())
	update.tell(show, &w.table)
	if len(missing) > 0 {
		show.Line("%d images cannot be read and are left out, such as %s", len(missing), missing[0])
	}
	if len(missing) > 0 && set.Order() != nil {
		show.Line("The rows of the skipped images are dropped, so join the embeddings to the table by path and not by position.")
	}
	for _, why := range slices.Sorted(maps.Keys(w.faint)) {
		show.Line("%d images, such as %s, are read as %s", len(w.faint[why]), w.table.Paths[slices.Min(w.faint[why])], why)
	}
	return nil
}

// embed fills the partial file and the keys of the table.
func (w *indexing) embed(ctx context.Context, set *dataset.Set, out string, update *Update) error {
	keysFirst := update.keepsVectors() || w.partial.Len() > 0 // there are vectors to know images by
	todo := w.readingOrder()
	if keysFirst {
		if err := w.readKeys(ctx, todo); err != nil {
			return err
		}
		todo = slices.DeleteFunc(todo, func(i int) bool { return w.table.Contents[i] == vectors.Key{} })
	}
	if kept := update.keep(&w.table, w.unread, set); kept > 0 {
		w.show.Line("%d images cannot be read now and keep their embeddings.", kept)
	}
	if err := update.check(out, &w.table); err != nil {
		return err
	}
	if update.keepsVectors() {
		if err := w.partial.AddOld(progress.Begin(ctx, "embeddings kept", len(update.Old.Contents))); err != nil {
			return err
		}
	}
	readable := len(todo)
	todo = slices.DeleteFunc(todo, func(i int) bool { return w.partial.Has(w.table.Contents[i]) })
	if w.all = len(todo); w.all < readable {
		w.show.Line("%d of %d images are embedded already.", readable-w.all, len(w.images))
	}
	if err := w.embedRows(ctx, todo, progress.Begin(ctx, "images embedded", len(todo))); err != nil {
		return err
	}
	return update.check(out, &w.table) // again, without the images that turned out to be broken
}

// readKeys reads the keys of some rows.
func (w *indexing) readKeys(ctx context.Context, rows []int) error {
	var ahead *lookahead
	if w.raw {
		ahead = w.lookahead(rows, 1)
	}
	hashed := progress.Begin(ctx, "images hashed", len(rows))
	return parallel.Each(ctx, w.threads, len(rows), func(k int) error {
		defer hashed(1)
		ahead.reach(k)
		return w.readKey(ctx, rows[k])
	})
}

// embedRows adds the vectors of some rows to the partial file. Either all of them have their keys, or none.
func (w *indexing) embedRows(ctx context.Context, rows []int, embedded func(n int)) error {
	reads := 1
	if w.raw && len(rows) > 0 && w.table.Contents[rows[0]] == (vectors.Key{}) {
		reads = 2
	}
	ahead := w.lookahead(rows, reads)
	return w.encoder.Blocks(ctx, len(rows), func(ctx context.Context, e *evaluate.Embedder, lo, hi int) error {
		defer embedded(hi - lo)
		if w.raw {
			ahead.reach(lo)
		}
		return w.embedBlock(ctx, e, rows[lo:hi], func(k int) { ahead.reach(lo + k) })
	})
}

// embedBlock embeds some images and keeps their vectors at once. reach is called before each is loaded.
func (w *indexing) embedBlock(ctx context.Context, e *evaluate.Embedder, part []int, reach func(k int)) error {
	dim := w.encoder.Dim
	x := make([]float32, len(part)*dim)
	for at := 0; at < len(part) && e.Cache != nil; at++ { // a cached image is not loaded
		if i := part[at]; w.table.Contents[i] == (vectors.Key{}) {
			w.table.Contents[i], _ = w.images[i].key() // load says what is wrong
		}
	}
	err := e.EmbedSource(ctx, x, len(part), evaluate.Source{
		Sum: func(k int) (string, error) {
			if im := w.images[part[k]]; w.table.Contents[part[k]] != (vectors.Key{}) {
				return im.split.Sum(im.at)
			}
			return "", nil
		},
		Intact: func(k int) bool { return w.table.Contents[part[k]] != vectors.Key{} },
		Load: func(ctx context.Context, pixels []float32, k int) error {
			reach(k)
			clear(pixels) // of an image that is left out
			return w.load(ctx, pixels, part[k], e.Transform)
		},
	})
	if err != nil {
		return err
	}
	var keys []vectors.Key
	rows := x[:0]
	for k, i := range part {
		if key := w.table.Contents[i]; key != (vectors.Key{}) {
			keys, rows = append(keys, key), append(rows, x[k*dim:(k+1)*dim]...)
		}
	}
	return w.partial.Add(keys, rows)
}

// load prepares image i for the network, unless it is left out. The key is read before the pixels: if the file changes in
// between, the next update sees that.
func (w *indexing) load(ctx context.Context, pixels []float32, i int, t *dataset.Transform) error {
	if w.table.Contents[i] == (vectors.Key{}) {
		if err := w.readKey(ctx, i); err != nil || w.table.Contents[i] == (vectors.Key{}) {
			return err
		}
	}
	return w.read(ctx, i, func(im setImage) error {
		img, err := im.split.Decode(im.at)
		if err != nil {
			return err
		}
		t.Eval(pixels, img)
		if why := im.split.Faint(im.at, img); why != "" {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.faint[why] = append(w.faint[why], i)
		}
		return nil
	})
}

func (w *indexing) readKey(ctx context.Context, i int) error {
	return w.read(ctx, i, func(im setImage) (err error) {
		w.table.Contents[i], err = im.key()
		return err
	})
}

// read calls use, which reads image i, and repeats it if a disk fails. An image whose file cannot be used is named and loses its key.
func (w *indexing) read(ctx context.Context, i int, use func(setImage) error) error {
	var denied error
	err := dataset.Persistently(ctx, func() error {
		err := use(w.images[i])
		if errors.Is(err, fs.ErrPermission) { // waiting does not help
			denied, err = err, nil
		}
		return err
	})
	if err = cmp.Or(err, denied); w.images[i].packed || !errors.As(err, new(*dataset.FileError)) {
		return err
	}
	w.table.Contents[i] = vectors.Key{}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.show.Line("  skipped: %v", err)
	if dataset.Unusable(err) {
		return nil
	}
	if w.unread = append(w.unread, i); denied == nil {
		w.faults++
	}
	if w.faults > maxFaults {
		return fmt.Errorf("%w, as for %d other files; check the disk or the share, and repeat the command to continue", err, w.faults-1)
	}
	return nil
}
