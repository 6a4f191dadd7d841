package serve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/usererror"
)

// Progress is told how far the work is, and what a user should know, by one goroutine at a time.
type Progress interface {
	Count(done, total int)
	Line(format string, args ...any)
}

// indexing is a file of vectors in the making.
type indexing struct {
	show    Progress
	encoder *Encoder
	images  []setImage
	keys    []vectors.Key // of the images, once they were read
	partial *vectors.Partial
	threads int

	mu        sync.Mutex // guards show and the following
	done, all int
}

// WriteIndex embeds all images of a set and writes the file. Vectors that an interrupted command or a known file has
// are not computed again; they are the same, as the vector of an image depends on nothing but its contents.
func (e *Encoder) WriteIndex(ctx context.Context, show Progress, set *dataset.Set, data, out string, known *vectors.Set) error {
	images, table, err := listImages(e, set, data)
	if err != nil {
		return err
	}
	w := &indexing{show: show, encoder: e, images: images, keys: table.Contents, threads: e.Embedders[0].Threads}
	if w.partial, err = vectors.Begin(out, e.Maker, e.Dim); err != nil {
		return usererror.Mark(err)
	}
	if known != nil && len(known.Contents) > 0 {
		if err := w.partial.Add(known.Contents, known.X); err != nil {
			return errors.Join(err, w.partial.Close())
		}
	}
	start := time.Now()
	todo, err := w.unknown(ctx)
	if w.all = len(todo); err == nil {
		err = e.Blocks(ctx, len(todo), func(ctx context.Context, e *evaluate.Embedder, lo, hi int) error {
			return w.embedBlock(ctx, e, todo[lo:hi])
		})
	}
	if err != nil {
		return errors.Join(err, w.partial.Close())
	}
	missing, err := w.partial.Finish(table)
	if err != nil {
		return err
	}
	show.Line("%s: %d vectors of %d values, %.0f images/s", out, len(images)-len(missing), e.Dim, float64(len(todo))/time.Since(start).Seconds())
	if len(missing) > 0 {
		show.Line("%d images cannot be read and are left out, such as %s", len(missing), missing[0])
	}
	return nil
}

// unknown returns the images that have to be embedded. Their contents are read only if there are vectors to know them by.
func (w *indexing) unknown(ctx context.Context) (todo []int, err error) {
	if w.partial.Len() > 0 {
		err = parallel.Each(ctx, w.threads, len(w.images), func(i int) error {
			key, err := w.images[i].key(ctx)
			if err == nil {
				w.keys[i] = key
			}
			return ctx.Err() // an image that cannot be read is named when it is embedded
		})
	}
	for i, key := range w.keys {
		if !w.partial.Has(key) {
			todo = append(todo, i)
		}
	}
	if known := len(w.images) - len(todo); known > 0 {
		w.show.Line("%d of %d images are embedded already.", known, len(w.images))
	}
	return todo, err
}

// embedBlock embeds some images and keeps their vectors at once.
func (w *indexing) embedBlock(ctx context.Context, e *evaluate.Embedder, part []int) error {
	x, reasons := make([]float32, len(part)*w.encoder.Dim), make([]error, len(part))
	err := e.EmbedEach(ctx, x, len(part), func(ctx context.Context, pixels []float32, k int) error {
		im := w.images[part[k]]
		err := dataset.Persistently(ctx, func() error { return im.split.Eval(pixels, im.at, e.Transform) })
		if err == nil && w.keys[part[k]] == (vectors.Key{}) {
			w.keys[part[k]], err = im.key(ctx)
		}
		if dataset.Unusable(err) {
			clear(pixels)
			reasons[k], err = err, nil
		}
		return err
	})
	if err != nil {
		return err
	}
	var keys []vectors.Key
	rows := x[:0]
	w.mu.Lock()
	defer w.mu.Unlock()
	for k, i := range part {
		if reasons[k] != nil {
			w.show.Line("  left out: %v", reasons[k])
			w.keys[i] = vectors.Key{}
			continue
		}
		keys, rows = append(keys, w.keys[i]), append(rows, x[k*w.encoder.Dim:(k+1)*w.encoder.Dim]...)
	}
	w.done += len(part)
	w.show.Count(w.done, w.all)
	return w.partial.Add(keys, rows)
}

// setImage is an image of one of the splits of a set.
type setImage struct {
	split  *dataset.Split
	at     int
	packed bool
}

// key knows the image by its file, or by its pixels if it has none.
func (im setImage) key(ctx context.Context) (key vectors.Key, err error) {
	err = dataset.Persistently(ctx, func() error {
		if im.packed {
			img, err := im.split.Decode(im.at)
			if err == nil {
				key = vectors.KeyOf(append(img.Pix, byte(img.Rect.Dx()), byte(img.Rect.Dx()>>8)))
			}
			return err
		}
		file := im.split.File(im.at)
		data, err := os.ReadFile(file)
		if err != nil {
			return &dataset.FileError{File: file, Err: err}
		}
		key = vectors.KeyOf(data)
		return nil
	})
	return key, err
}

// listImages lists the images of a set, and describes them.
func listImages(e *Encoder, set *dataset.Set, data string) ([]setImage, vectors.Table, error) {
	t := vectors.Table{Maker: e.Maker, Checkpoint: e.Path}
	var err error
	for _, p := range []struct{ dst, path *string }{{&t.Data, &data}, {&t.Root, &set.Root}} {
		if *p.dst, err = filepath.Abs(*p.path); err != nil {
			return nil, t, err
		}
	}
	splits := []*dataset.Split{set.Train, set.Test}
	if set.Rest != nil {
		splits = append(splits, set.Rest)
	}
	_, packed := set.Packed()
	var all []setImage
	for _, split := range splits {
		below, err := filepath.Rel(set.Root, split.Root)
		if err != nil {
			return nil, t, err
		}
		for i, im := range split.Images {
			all = append(all, setImage{split, i, packed})
			t.Paths = append(t.Paths, disk.Text(filepath.ToSlash(filepath.Join(below, filepath.FromSlash(im.Path)))))
			t.Labels = append(t.Labels, disk.Text(split.Classes[im.Class]))
			t.Splits = append(t.Splits, set.Part(split, i))
		}
	}
	t.Contents = make([]vectors.Key, len(all))
	return all, t, nil
}
