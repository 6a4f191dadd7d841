package evaluate

import (
	"context"
	"log/slog"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// CachedRows is the number of images whose features are looked up, computed and cached together.
const CachedRows = 4 * BlockRows

// Source supplies images whose features may be cached.
type Source struct {
	// Sum returns the content hash of image i, as dataset.Split.Sum does. If it fails, the image is not cached, and Load reports the error.
	Sum func(i int) (string, error)
	// Load writes the pixels of image i, like the callback of EmbedEach.
	Load func(ctx context.Context, pixels []float32, i int) error
	// LoadBytes, if not nil, is like Load but writes bytes, as dataset.Split.EvalBytes does. A GPU takes bytes, and normalises them itself.
	LoadBytes func(ctx context.Context, pixels []byte, i int) error
	// Intact reports whether Load has delivered image i, and not a substitute.
	Intact func(i int) bool
	// Cached, if not nil, is called for each image that need not be loaded.
	Cached func(i int)
	// Prefetch is told of the images that Load will get, and PrefetchSums of those that Sum will get. Both may be nil.
	Prefetch, PrefetchSums Announcer
}

// load writes image i in the form that pixels has.
func (s Source) load(ctx context.Context, pixels engine.Input, i int) error {
	if pixels.Floats == nil {
		return s.LoadBytes(ctx, pixels.Pixels, i)
	}
	return s.Load(ctx, pixels.Floats, i)
}

// takesBytes reports whether images go to the replica as bytes, a quarter as much to write and to upload. The results have the same bits.
func (e *Embedder) takesBytes(from Source) bool {
	device, ok := e.Replica.(engine.ImageNormalizer)
	return from.LoadBytes != nil && (len(engine.Accelerators(e.Replica)) > 0 || ok && device.NormalizesImages())
}

// Announcer announces images that will soon be read, as dataset.Split.Prefetch does.
type Announcer func(images []int) (release func())

func (a Announcer) announce(images []int) (release func()) {
	if a == nil {
		return func() {}
	}
	return a(images)
}

// EmbedSource is like EmbedEach, but takes features from Cache and adds the ones that it computes. The result is bit-identical.
func (e *Embedder) EmbedSource(ctx context.Context, dst []float32, n int, from Source) error {
	if e.Cache == nil {
		ahead := prefetch.NewWindow(n, func(lo, hi int) func() { return from.Prefetch.announce(indexRange(lo, hi)) })
		defer ahead.Close()
		return e.embedEach(ctx, dst, n, e.takesBytes(from), func(ctx context.Context, pixels engine.Input, i int) error {
			ahead.Reach(i)
			return from.load(ctx, pixels, i)
		})
	}
	// The cache holds the backbone's features, which are the input of the head. So each group of images first gets its features, and
	// then, unless the features themselves are wanted, the head alone runs on them, block by block.
	width := e.Network.Features.Size()
	for lo := 0; lo < n; lo += CachedRows {
		features := make([]float32, min(CachedRows, n-lo)*width)
		if err := e.cachedFeatures(ctx, features, lo, from); err != nil {
			return err
		}
		if e.Features {
			copy(dst[lo*width:], features)
			continue
		}
		at := lo
		for block := range slices.Chunk(features, BlockRows*width) {
			if err := e.block(dst[at*e.Width():], engine.Input{Floats: block}, len(block)/width, engine.Forward{Mode: engine.Eval, Stages: engine.HeadOnly}); err != nil {
				return err
			}
			at += BlockRows
		}
	}
	return nil
}

// cachedFeatures fills dst with the features of consecutive images, beginning with image first. It computes the features that the
// cache lacks, and stores them unless the image has changed meanwhile.
func (e *Embedder) cachedFeatures(ctx context.Context, dst []float32, first int, from Source) error {
	backbone := *e
	backbone.Features = true
	width := backbone.Width()
	sums, found := make([]string, len(dst)/width), make([]bool, len(dst)/width)
	images := indexRange(first, first+len(sums))
	defer from.PrefetchSums.announce(images)()
	if err := parallel.Each(ctx, e.Threads, len(sums), func(i int) error {
		sums[i], _ = from.Sum(first + i)
		if found[i] = sums[i] != "" && e.Cache.Load(dst[i*width:][:width], sums[i]); found[i] && from.Cached != nil {
			from.Cached(first + i)
		}
		return ctx.Err()
	}); err != nil {
		return err
	}
	var missing []int
	for i := range found {
		if !found[i] {
			missing = append(missing, i)
		}
	}
	rows, unchanged := make([]float32, len(missing)*width), make([]bool, len(missing))
	defer from.Prefetch.announce(pick(images, missing))()
	if err := backbone.embedEach(ctx, rows, len(missing), e.takesBytes(from), func(ctx context.Context, pixels engine.Input, k int) error {
		return from.load(ctx, pixels, first+missing[k])
	}); err != nil {
		return err
	}
	// The files are hashed a second time. Features are cached only if the file is still the same, and the image was no substitute.
	defer from.PrefetchSums.announce(pick(images, missing))()
	parallel.For(e.Threads, len(missing), func(_, k int) {
		if i := missing[k]; sums[i] != "" && from.Intact(first+i) {
			now, _ := from.Sum(first + i)
			unchanged[k] = now == sums[i]
		}
	})
	var keep []float32
	var kept []string
	for k, i := range missing {
		copy(dst[i*width:], rows[k*width:][:width])
		if unchanged[k] {
			keep, kept = append(keep, rows[k*width:][:width]...), append(kept, sums[i])
		}
	}
	// A cache that cannot be written costs only time, so it gets one warning and no error.
	if err := e.Cache.Save(keep, kept); err != nil && !e.uncached {
		slog.Warn("features cannot be cached for other commands", "error", err)
		e.uncached = true
	}
	return nil
}
