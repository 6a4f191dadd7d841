package trained

import (
	"context"
	"errors"
	"image"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// Encoder embeds images with several replicas of a network at once. Each replica computes one block, or batch, of images at a time.
// A replica is an engine's copy of the network. Calls that embed must not overlap, since they share the replicas and their buffers.
type Encoder struct {
	Dim       int                                    // number of values of an embedding
	Embedders []*evaluate.Embedder                   // one for each replica
	Decode    func(data []byte) (*image.RGBA, error) // decodes images that belong to no dataset
	// BatchInvariant says that an image's embedding has the same bits in any batch, so that images may be embedded in any order.
	BatchInvariant bool

	onAccelerator bool // replicas load their next block of images while they compute the current one
	anyBlockSize  bool // blocks may have any size, so that no replica is left idle at the end
}

// Encoder opens a replica on each engine. The replicas share one copy of the weights on the host. engines must not be empty,
// and threads is the number for all replicas together. The Encoder must be closed, and the engines stay the caller's.
func (n *Network) Encoder(engines []engine.Engine, threads int) (*Encoder, error) {
	// The delivery says how files are decoded and shrunk before the transform.
	decode, err := n.Recipe.Data.Delivery(n.Recipe.Seed).DecodeFunc()
	if err != nil {
		return nil, err
	}
	recipeCopy := *n.Recipe
	// The cut between backbone and head decides whether the pooling runs in the backbone's precision. It is set whether or not any
	// features are cached, so that the embeddings do not depend on the cache.
	if n.joinsCache(engines[0]) {
		recipeCopy.Model.Cut = model.AfterPooling
	}
	network, err := recipeCopy.NewNetwork()
	if err != nil {
		return nil, err
	}
	hostWeights := engine.NewBlocks(network, 0) // Blocks are flat arrays here, not batches. The 0 leaves no room for proxies.
	// Fill loads the model's weights and running statistics, and checks the origin of an export (see Identity).
	if err := n.Fill(network, hostWeights.Weights, hostWeights.Buffers); err != nil {
		return nil, err
	}
	// If the engine allows it, all replicas share one set of threads, so that a single image takes all cores.
	if sharer, ok := engines[0].(engine.ThreadSharer); ok {
		engines = slices.Repeat([]engine.Engine{sharer.Sharing(threads)}, len(engines))
	}
	threadsPerReplica := max(1, threads/len(engines))
	engineName := engines[0].Name()
	e := &Encoder{Dim: network.Dim, Decode: decode, BatchInvariant: engine.Has(engineName, engine.BatchInvariant)}
	// An engine that compiles would need a program for each size of a block.
	e.anyBlockSize = e.BatchInvariant && !engine.Has(engineName, engine.Compiles)
	// Opening a cache hashes the weights, so engines with the same description share one.
	caches := map[string]*featurecache.Rows{}
	for _, eng := range engines {
		cache, opened := caches[eng.Description()]
		if !opened {
			cache = n.openCache(network, hostWeights, eng)
			caches[eng.Description()] = cache
		}
		replica, err := eng.Open(engine.Config{Network: network, Blocks: hostWeights, Threads: threadsPerReplica})
		if err != nil {
			return nil, errors.Join(err, e.Close())
		}
		e.onAccelerator = len(engine.Accelerators(replica)) > 0
		e.Embedders = append(e.Embedders, &evaluate.Embedder{
			Replica: replica, Network: network, Transform: n.Recipe.Data.Transform(), Threads: threadsPerReplica,
			Cache: cache, Pixels: new([]float32), // Pixels is a buffer that the embedder grows and reuses.
		})
	}
	return e, nil
}

// joinsCache reports whether the network may use the pooled features that runs have cached for its backbone. That takes a pretrained
// model that metrix has neither trained nor exported, and an engine that computes the same bits for it as for those runs.
func (n *Network) joinsCache(eng engine.Engine) bool {
	return n.HasNoRun() && featurecache.CanJoin(eng)
}

// openCache returns the cache of the backbone's features, or nil if there is none. JoinRows finds a cache that other runs have
// filled, and OpenRows the one that the model's own recipe asks for.
func (n *Network) openCache(network *model.Network, hostWeights *engine.Blocks, eng engine.Engine) *featurecache.Rows {
	if n.joinsCache(eng) {
		return featurecache.JoinRows(featurecache.Folder(), n.Recipe, hostWeights, eng)
	}
	return featurecache.OpenRows(featurecache.Folder(), n.Recipe, network, hostWeights, eng)
}

// Close frees the replicas.
func (e *Encoder) Close() error {
	var errs []error
	for _, embedder := range e.Embedders {
		errs = append(errs, embedder.Replica.Close())
	}
	return errors.Join(errs...)
}

// maxBlocksPerCall is the most blocks that an accelerator is given at once. All but the first are decoded while the device computes.
const maxBlocksPerCall = 8

// Blocks divides n images among the replicas, and calls embed for each range [lo, hi). A block is a batch of up to
// evaluate.BlockRows images. An accelerator gets several whole blocks in one call, which leaves its batches unchanged.
// The replicas work in parallel. The first error cancels the context of the other calls, and is returned.
func (e *Encoder) Blocks(ctx context.Context, n int, embed func(ctx context.Context, embedder *evaluate.Embedder, lo, hi int) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	bounds := e.rangeBounds(n)
	// For starts a goroutine for each replica, and passes its number with the index of a range.
	parallel.For(len(e.Embedders), len(bounds)-1, func(replica, i int) {
		if err := embed(ctx, e.Embedders[replica], bounds[i], bounds[i+1]); err != nil {
			stop(err)
		}
	})
	return context.Cause(ctx)
}

// rangeBounds returns the first image of each range of Blocks, followed by n. The ranges come in rounds, in which each replica
// gets one range of the same size.
func (e *Encoder) rangeBounds(n int) (bounds []int) {
	replicas := len(e.Embedders)
	size := evaluate.BlockRows // the size of the ranges in the current round
	for lo := 0; lo < n; lo += size {
		startsRound := len(bounds)%replicas == 0
		remaining := n - lo
		if startsRound && e.onAccelerator { // Towards the end, an accelerator gets fewer blocks at once.
			blocksPerReplica := max(1, remaining/evaluate.BlockRows/replicas)
			size = evaluate.BlockRows * min(maxBlocksPerCall, blocksPerReplica)
		}
		if startsRound && e.anyBlockSize { // The last images are shared equally.
			size = min(size, (remaining+replicas-1)/replicas)
		}
		bounds = append(bounds, lo)
	}
	return append(bounds, n)
}

// Embed writes the embeddings of n images to dst, which has n x Dim values. load writes the network's input for image i to
// pixels, and is called from several goroutines.
func (e *Encoder) Embed(ctx context.Context, dst []float32, n int, load func(ctx context.Context, pixels []float32, i int) error) error {
	return e.Blocks(ctx, n, func(ctx context.Context, embedder *evaluate.Embedder, lo, hi int) error {
		return embedder.EmbedEach(ctx, dst[lo*e.Dim:hi*e.Dim], hi-lo, func(ctx context.Context, pixels []float32, i int) error {
			return load(ctx, pixels, lo+i)
		})
	})
}

// Prepare decodes and preprocesses an image that belongs to no dataset. data has the bytes of its file, and pixels receives
// the network's input.
func (e *Encoder) Prepare(pixels []float32, data []byte) error {
	img, err := e.Decode(data)
	if err == nil {
		e.Embedders[0].Transform.Eval(pixels, img) // All embedders have the same transform. Eval applies it without augmentation.
	}
	return err
}
