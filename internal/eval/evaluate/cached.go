package evaluate

import (
	"context"
	"log/slog"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// CachedRows is the number of images whose features are looked up, computed and cached together. BlockRows is the number
// of images in one forward pass.
const CachedRows = 4 * BlockRows

// Source supplies images whose features may be cached. Sum, Load, LoadBytes, Intact and Cached are called by several goroutines.
type Source struct {
	// Sum returns the content hash of image i, as dataset.Split.Sum does. If it fails, the image is not cached, and Load reports the error.
	Sum func(i int) (string, error)
	// Load writes the pixels of image i, like the callback of EmbedEach.
	Load func(ctx context.Context, pixels []float32, i int) error
	// LoadBytes, if not nil, is like Load but writes bytes, as dataset.Split.EvalBytes does. A GPU takes bytes, and normalises them itself.
	LoadBytes func(ctx context.Context, pixels []byte, i int) error
	// Intact reports whether Load has delivered image i, and not the substitute for a broken image.
	Intact func(i int) bool
	// Cached, if not nil, is called for each image that need not be loaded.
	Cached func(i int)
	// Prefetch is told of the images that Load will get, and PrefetchSums of those that Sum will get. Both may be nil.
	Prefetch, PrefetchSums Announcer
}

// load writes image i to pixels: as floats if pixels has room for them, and otherwise as bytes.
func (s Source) load(ctx context.Context, pixels engine.Input, i int) error {
	if pixels.Floats == nil {
		return s.LoadBytes(ctx, pixels.Pixels, i)
	}
	return s.Load(ctx, pixels.Floats, i)
}

// takesBytes reports whether images go to the replica as bytes, a quarter as much to write and to upload. The results have the same bits.
func (e *Embedder) takesBytes(from Source) bool {
	if from.LoadBytes == nil {
		return false
	}
	// Every accelerator normalises bytes itself, and so do some other replicas.
	normalizer, ok := e.Replica.(engine.ImageNormalizer)
	return len(engine.Accelerators(e.Replica)) > 0 || ok && normalizer.NormalizesImages()
}

// Announcer announces images that will soon be read, as dataset.Split.Prefetch does, so that their files are read ahead.
// The caller calls release once it has read them.
type Announcer func(images []int) (release func())

// announce calls a, which may be nil. With defer a.announce(images)(), the images are announced at once and released on return.
func (a Announcer) announce(images []int) (release func()) {
	if a == nil {
		return func() {}
	}
	return a(images)
}

// EmbedSource writes the embeddings of n images to dst. It is like EmbedEach, but takes features from e.Cache, if there is one, and adds
// the ones that it computes. The result is bit-identical.
func (e *Embedder) EmbedSource(ctx context.Context, dst []float32, n int, from Source) error {
	if e.Cache == nil {
		// The window announces the images ahead of the one that Reach names, and releases those far behind it.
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
		if e.Features { // The caller wants the features in place of the embeddings.
			copy(dst[lo*width:], features)
			continue
		}
		at := lo // the first image of the block
		for block := range slices.Chunk(features, BlockRows*width) {
			headOnly := engine.Forward{Mode: engine.Eval, Stages: engine.HeadOnly}
			// This runs the forward pass, and writes e.Width() values for each row of the block.
			if err := e.embedBlock(dst[at*e.Width():], engine.Input{Floats: block}, len(block)/width, headOnly); err != nil {
				return err
			}
			at += BlockRows
		}
	}
	return nil
}

// cachedFeatures fills dst with the features of consecutive images, beginning with image first. dst has one row of features for each
// image. It computes the features that the cache lacks, and stores them unless the image has changed meanwhile.
func (e *Embedder) cachedFeatures(ctx context.Context, dst []float32, first int, from Source) error {
	// backbone is the embedder without its head: with Features set, it returns the features.
	backbone := *e
	backbone.Features = true
	width := backbone.Width()
	images := indexRange(first, first+len(dst)/width)
	// The cache is looked up by content hash, so all files are hashed first.
	defer from.PrefetchSums.announce(images)()
	hashes, missing, err := e.loadCached(ctx, dst, width, images, from)
	if err != nil {
		return err
	}

	missingImages := pick(images, missing) // missing has rows of dst, and this has their images.
	computed := make([]float32, len(missing)*width)
	defer from.Prefetch.announce(missingImages)()
	err = backbone.embedEach(ctx, computed, len(missing), e.takesBytes(from), func(ctx context.Context, pixels engine.Input, k int) error {
		return from.load(ctx, pixels, missingImages[k])
	})
	if err != nil {
		return err
	}
	missingHashes := make([]string, len(missing))
	for k, row := range missing {
		copy(dst[row*width:], computed[k*width:][:width])
		missingHashes[k] = hashes[row]
	}

	defer from.PrefetchSums.announce(missingImages)() // saveUnchanged hashes them again.
	e.saveUnchanged(computed, width, missingImages, missingHashes, from)
	return nil
}

// loadCached fills the rows of dst whose images have cached features. It returns the content hash of each image, which is empty if it is
// unknown, and the rows that are still missing.
func (e *Embedder) loadCached(ctx context.Context, dst []float32, width int, images []int, from Source) (hashes []string, missing []int, err error) {
	hashes = make([]string, len(images))
	isCached := make([]bool, len(images))
	err = parallel.Each(ctx, e.Threads, len(images), func(row int) error {
		hashes[row], _ = from.Sum(images[row]) // Loading the image reports the error.
		// Cache.Load fills the row, and reports whether it has found the hash.
		isCached[row] = hashes[row] != "" && e.Cache.Load(dst[row*width:][:width], hashes[row])
		if isCached[row] && from.Cached != nil {
			from.Cached(images[row])
		}
		return ctx.Err()
	})
	for row := range images {
		if !isCached[row] {
			missing = append(missing, row)
		}
	}
	return hashes, missing, err
}

// saveUnchanged caches the features of some images, one row for each. It hashes the files a second time, and skips those that no longer
// have the given hashes, since their features may be of other content. It also skips those for which a substitute was loaded.
func (e *Embedder) saveUnchanged(features []float32, width int, images []int, hashes []string, from Source) {
	isUnchanged := make([]bool, len(images))
	parallel.For(e.Threads, len(images), func(_, row int) {
		if hashes[row] != "" && from.Intact(images[row]) {
			hashNow, _ := from.Sum(images[row])
			isUnchanged[row] = hashNow == hashes[row]
		}
	})
	var keptFeatures []float32
	var keptHashes []string
	for row := range images {
		if isUnchanged[row] {
			keptFeatures = append(keptFeatures, features[row*width:][:width]...)
			keptHashes = append(keptHashes, hashes[row])
		}
	}
	// A cache that cannot be written costs only time, so it gets one warning and no error.
	if err := e.Cache.Save(keptFeatures, keptHashes); err != nil && !e.cacheFailed {
		slog.Warn("features cannot be cached for other commands", "error", err)
		e.cacheFailed = true
	}
}
