package method

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// A frozenBackbone has the cached features of a run, as one featureRows for each split. An extractor x is the network that computes
// them.
//
// In a featureRows, rows has the features and hashes the content hash of each image. blocks lists the images of each block, as indices
// in the split, and done says which blocks this worker has. An engine.Part is here a range [Lo, Hi) of blocks. t.finishBlock stores the
// features of a block in rows, marks it as done, and saves it in the output folder.
//
// Features are thus kept in two places besides memory: in the output folder, for the workers of this run (features.saved), and in the
// cache on disk, for other runs.

// computeAll divides the blocks of a split among the workers, and gathers their features. A block is a fixed group of images that
// go through the backbone together, and whose features are cached together.
func (t *frozenBackbone) computeAll(ctx context.Context, g *Group, split *dataset.Split, features *featureRows) (err error) {
	ctx = t.cfg.Monitor.WithProgress(ctx) // The worker then shows the progress of the work under this context.
	progress.Enter(ctx, progress.FeatureExtraction)
	// Blocks are formed by the images' content hashes, so that a new image changes only one block of the cache.
	if features.blocks == nil {
		everyImage := slices.Concat(inOrder(len(split.Images))...) // 0, 1, 2 and so on
		if features.hashes, err = readContentHashes(ctx, split, everyImage, t.cfg.Threads); err != nil {
			return err
		}
		features.blocks = byContent(features.hashes)
		features.done = make([]bool, len(features.blocks))
	}
	parts := g.Deal(len(features.blocks)) // a range of blocks for each rank, in proportion to its speed
	computePart := t.computeByBlock
	// A head search can cache single images instead of blocks, if the engine gives an image the same bits in any batch.
	if r := t.cfg.Recipe; r.Searches() && engine.Has(t.cfg.Engine.Name(), engine.BatchInvariant) {
		computePart = t.computeByImage
	}
	x := t.extractor()
	// resumeExtraction takes over the blocks that earlier workers have saved in the output folder, and opens features.saved for new ones.
	t.resumeExtraction(ctx, g, x, split, features)
	err = computePart(ctx, x, split, features, parts[g.Rank])
	t.warnIfUnsaved(features.saved.Close(ctx)) // A failure to save costs only work after a restart, so it is no error.
	if err != nil {
		return err
	}
	return features.allGather(ctx, g, parts, t.featureWidth())
}

// allGather gives all ranks all rows, of width values each. parts has the blocks that each rank has computed.
func (f *featureRows) allGather(ctx context.Context, g *Group, parts []engine.Part, width int) error {
	// The all-gather needs each rank's features side by side, so they travel in the order of the blocks. put restores the split's order.
	order, sizes := slices.Concat(f.blocks...), make([]int, len(parts))
	for rank, p := range parts {
		sizes[rank] = f.countImages(p) * width
	}
	inBlockOrder := make([]float32, 0, len(f.rows))
	for _, i := range order {
		inBlockOrder = append(inBlockOrder, f.rows[i*width:][:width]...)
	}
	// The call fills in the other ranks' parts of the vector. The step 0 and the name only identify the collective.
	if err := g.AllGather(ctx, 0, "features", inBlockOrder, sizes); err != nil {
		return err
	}
	f.put(order, inBlockOrder)
	return nil
}

// countImages returns the number of images in the blocks p.
func (f *featureRows) countImages(p engine.Part) (images int) {
	for _, block := range f.blocks[p.Lo:p.Hi] {
		images += len(block)
	}
	return images
}

// put stores the features of some images. rows has one row for each, in the same order.
func (f *featureRows) put(images []int, rows []float32) {
	width := len(rows) / max(1, len(images))
	for at, i := range images {
		copy(f.rows[i*width:], rows[at*width:][:width])
	}
}

// computeByBlock gets the features of the blocks p of a split. It computes only the blocks that are neither in memory nor in the cache
// on disk.
func (t *frozenBackbone) computeByBlock(ctx context.Context, x extractor, split *dataset.Split, features *featureRows, p engine.Part) (err error) {
	// Features makes the embedder return the backbone's features, and not embeddings.
	// Frozen computes as a training step with frozen batch norm does, which can round differently from an evaluation. It is set for
	// all images but the test split. The replica is opened only when the first block must be computed.
	e := evaluate.Embedder{Network: x.network, Transform: t.cfg.Recipe.Data.Transform(), Threads: t.cfg.Threads, Features: true, Frozen: split != t.cfg.Data.Test}
	defer func() {
		if e.Replica != nil {
			_ = e.Replica.Close() // all results have been read, so an error does not matter
		}
		// This frees the gradient sums that openReplica has allocated for a training replica.
		x.params.Sums, x.params.Exact = nil, nil
	}()
	store := t.openBlockCache(x, e.Frozen) // A nil store finds nothing and saves nothing.
	countDone := progress.BeginShare(ctx, "images with cached features", features.countImages(p))
	for b := p.Lo; b < p.Hi; b++ {
		if features.done[b] {
			countDone(len(features.blocks[b]))
			continue
		}
		images := features.blocks[b]
		rows := make([]float32, len(images)*e.Width())
		hashes := features.recordedHashes(images)
		if !store.Load(rows, hashes) {
			if e.Replica == nil {
				t.cfg.Log.Info("computing the features of images", "blocks", p.Len())
				if e.Replica, err = t.openReplica(x, e.Frozen); err != nil {
					return err
				}
			}
			if err := e.EmbedImages(ctx, rows, split, images); err != nil {
				return err
			}
			// If an image has changed, the blocks are dropped, so that the next attempt hashes the images again.
			if err := checkUnchanged(ctx, split, images, hashes); err != nil {
				features.blocks = nil
				return err
			}
			if err := saveUnlessBroken(store, rows, split, images, hashes); err != nil {
				t.cfg.Log.Warn("features cannot be cached for other runs", "error", err)
				store = nil // The remaining blocks do without the cache.
			}
		}
		t.finishBlock(ctx, features, b, rows)
		countDone(len(images))
	}
	return nil
}

// computeByImage is like computeByBlock, but uses the cache of single images that embed, eval and audit share, and all devices of the
// worker. Several blocks go through the backbone in one call, so that a GPU computes one while the next is decoded.
func (t *frozenBackbone) computeByImage(ctx context.Context, x extractor, split *dataset.Split, features *featureRows, p engine.Part) error {
	ownImages := features.countImages(p)
	countDone := progress.BeginShare(ctx, "images with cached features", ownImages)
	devices := multidevice.Devices(t.cfg.Engine)
	// A call is a group of blocks. It has at most a device's share of the images, so that every device gets work, and at most
	// the CachedRows images that are looked up and cached together.
	calls := features.missingBlocks(p, min(evaluate.CachedRows, ownImages/len(devices)), countDone)
	devices = devices[:min(len(devices), len(calls))]
	// A device begins with the call of its own index, and then takes the next call that no device has taken.
	var lastTaken atomic.Int64
	lastTaken.Store(int64(len(devices) - 1))
	var changed atomic.Bool
	err := parallel.Each(ctx, len(devices), len(devices), func(device int) error {
		replica, err := devices[device].Open(engine.Config{Network: x.network, Blocks: x.params, Threads: t.cfg.Threads})
		if err != nil {
			return err
		}
		defer replica.Close()
		r := x.recipe
		e := evaluate.Embedder{Replica: replica, Network: x.network, Transform: r.Data.Transform(), Threads: max(1, t.cfg.Threads/len(devices)), Features: true}
		e.Cache = featurecache.OpenRows(t.cfg.Cache.Folder, r, x.network, x.params, t.cfg.Engine) // EmbedImages consults and fills it.
		for call := device; call < len(calls); call = int(lastTaken.Add(1)) {
			images := features.imagesOf(calls[call])
			rows := make([]float32, len(images)*e.Width())
			if err := e.EmbedImages(ctx, rows, split, images); err != nil {
				return err
			}
			if err := checkUnchanged(ctx, split, images, features.recordedHashes(images)); err != nil {
				changed.Store(true)
				return err
			}
			for _, block := range calls[call] {
				size := len(features.blocks[block]) * e.Width()
				t.finishBlock(ctx, features, block, rows[:size])
				rows = rows[size:]
			}
			countDone(len(images))
		}
		return nil
	})
	// If an image has changed, the blocks are dropped, so that the next attempt hashes the images again.
	if changed.Load() {
		features.blocks = nil
	}
	return err
}

// missingBlocks groups the blocks of p that this worker lacks. A group of several blocks has at most maxImages images. It calls
// countDone with the number of images of each block that the worker already has.
func (f *featureRows) missingBlocks(p engine.Part, maxImages int, countDone func(images int)) (groups [][]int) {
	images := 0 // images of the last group
	for b := p.Lo; b < p.Hi; b++ {
		size := len(f.blocks[b])
		if f.done[b] {
			countDone(size)
			continue
		}
		if groups == nil || images+size > maxImages {
			groups = append(groups, nil)
			images = 0
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], b)
		images += size
	}
	return groups
}

// imagesOf returns the images of some blocks, as indices in the split.
func (f *featureRows) imagesOf(blocks []int) (images []int) {
	for _, b := range blocks {
		images = append(images, f.blocks[b]...)
	}
	return images
}

// recordedHashes returns the hashes that some images had when the blocks were formed.
func (f *featureRows) recordedHashes(images []int) []string {
	hashes := make([]string, len(images))
	for at, i := range images {
		hashes[at] = f.hashes[i]
	}
	return hashes
}

// openReplica opens a replica that computes features. With frozen, it opens a training replica, since the mode engine.Frozen needs one.
func (t *frozenBackbone) openReplica(x extractor, frozen bool) (engine.Replica, error) {
	c := engine.Config{Network: x.network, Blocks: x.params, Threads: t.cfg.Threads}
	if frozen {
		// Nothing is trained, so there is no optimizer, no extra sum, and the least number of shards.
		x.params.Train(nil, 0) // This allocates the gradient sums, which computeByBlock frees.
		c.Training = &engine.Training{Shards: 1}
	}
	return t.cfg.Engine.Open(c)
}

// checkUnchanged returns an error if the content of any of the images no longer matches its hash.
func checkUnchanged(ctx context.Context, split *dataset.Split, images []int, hashes []string) error {
	now, err := readContentHashes(progress.With(ctx, nil), split, images, 1) // It shows no progress, and uses one thread.
	for at := 0; at < len(images) && err == nil; at++ {
		if now[at] != hashes[at] {
			err = &dataset.FileError{File: split.File(images[at]), Err: errors.New("it has changed since training began")}
		}
	}
	return err
}

// saveUnlessBroken caches the features of a block, unless one of its images is broken and was replaced. The features are then not those
// of the content that its hash identifies.
func saveUnlessBroken(store *featurecache.Store, rows []float32, split *dataset.Split, images []int, hashes []string) error {
	if slices.ContainsFunc(images, func(i int) bool { return split.Replaced(i) != nil }) {
		return nil
	}
	return store.Save(rows, hashes)
}

// readContentHashes returns the content hashes that some images of a split have now.
func readContentHashes(ctx context.Context, split *dataset.Split, images []int, threads int) ([]string, error) {
	hashes := make([]string, len(images))
	hashed := progress.Begin(ctx, "images hashed", len(images))
	// The window starts to read the images just ahead of those that Reach has announced.
	ahead := prefetch.NewWindow(len(images), func(lo, hi int) func() { return split.PrefetchSums(images[lo:hi]) })
	defer ahead.Close()
	return hashes, parallel.Each(ctx, threads, len(hashes), func(i int) error {
		ahead.Reach(i)
		defer hashed(1)
		// Persistently tries again if the disk or the network fails.
		return cmp.Or(ctx.Err(), dataset.Persistently(ctx, func() (err error) {
			hashes[i], err = split.Sum(images[i])
			return err
		}))
	})
}

// openBlockCache opens the cache of blocks for the extractor's network. It returns nil if there is no cache folder.
func (t *frozenBackbone) openBlockCache(x extractor, frozen bool) *featurecache.Store {
	if t.cfg.Cache.Folder == "" {
		return nil
	}
	return featurecache.Open(t.cfg.Cache.Folder, t.cacheKey(x, frozen)...)
}

// cacheKey lists everything, apart from the image itself, that decides the features of an image.
func (t *frozenBackbone) cacheKey(x extractor, frozen bool) []any {
	// The hash covers the backbone's weights and batch norm statistics, the mode, the parameters' names and shapes, and the corrections:
	// the fixes to the reading of images and to the engine that have changed features since the first release.
	hash := sha256.New()
	for _, values := range [][]float32{x.params.Backbone.Of(x.params.Weights), x.params.Buffers} {
		hash.Write(dtype.Bytes(values))
	}
	fmt.Fprintln(hash, frozen && len(t.params.Buffers) > 0) // without batch norm statistics there is nothing to freeze
	for _, p := range x.network.Params {
		fmt.Fprintln(hash, p.Name, p.Shape, p.Stage)
	}
	m := t.cfg.Recipe.Model
	for _, name := range t.cfg.Cache.Corrections() {
		fmt.Fprintln(hash, name)
	}
	// Arithmetic is a fingerprint of how this processor rounds, and Numerics the version of the program's numerical code.
	return []any{hash.Sum(nil), m.Arch, m.Pool, m.Registers, featurecache.Preprocessing(t.cfg.Recipe.Data.Transform()), t.cfg.Engine.Description(), t.cfg.Cache.Arithmetic, t.cfg.Cache.Numerics}
}
