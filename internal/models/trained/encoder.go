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
type Encoder struct {
	Dim       int
	Embedders []*evaluate.Embedder                   // one for each replica
	Decode    func(data []byte) (*image.RGBA, error) // decodes images that belong to no dataset
	// BatchInvariant says that an image's embedding has the same bits in any batch, so that images may be embedded in any order.
	BatchInvariant bool

	onAccelerator bool // replicas load their next block of images while they compute the current one
	anyBlockSize  bool // blocks may have any size, so that no replica is left idle at the end
}

// Encoder opens a replica on each engine. The replicas share one copy of the weights on the host. The Encoder must be closed.
func (n *Network) Encoder(engines []engine.Engine, threads int) (*Encoder, error) {
	decode, err := n.Recipe.Data.Delivery(n.Recipe.Seed).DecodeFunc()
	if err != nil {
		return nil, err
	}
	r := *n.Recipe
	// The cut between backbone and head decides whether the pooling runs in the backbone's precision. It is set whether or not any
	// features are cached, so that the embeddings do not depend on the cache.
	if n.joinsCache(engines[0]) {
		r.Model.Cut = model.AfterPooling
	}
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	hostWeights := engine.NewBlocks(network, 0)
	if err := n.Fill(network, hostWeights.Weights, hostWeights.Buffers); err != nil {
		return nil, err
	}
	// If the engine allows it, all replicas share one set of threads, so that a single image takes all cores.
	if cpu, ok := engines[0].(engine.ThreadSharer); ok {
		engines = slices.Repeat([]engine.Engine{cpu.Sharing(threads)}, len(engines))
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
			Cache: cache, Pixels: new([]float32),
		})
	}
	return e, nil
}

// joinsCache reports whether the network may use the pooled features that runs have cached for its backbone. That takes a pretrained
// model that metrix has neither trained nor exported, and an engine that computes the same bits for it as for those runs.
func (n *Network) joinsCache(eng engine.Engine) bool {
	return n.HasNoRun() && featurecache.CanJoin(eng)
}

// openCache returns the cached features of the backbone, or nil.
func (n *Network) openCache(network *model.Network, blocks *engine.Blocks, eng engine.Engine) *featurecache.Rows {
	if n.joinsCache(eng) {
		return featurecache.JoinRows(featurecache.Folder(), n.Recipe, blocks, eng)
	}
	return featurecache.OpenRows(featurecache.Folder(), n.Recipe, network, blocks, eng)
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
func (e *Encoder) Blocks(ctx context.Context, n int, embed func(ctx context.Context, e *evaluate.Embedder, lo, hi int) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	bounds := e.rangeBounds(n)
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

// Embed writes the embeddings of n images to dst. load writes the pixels of image i, see evaluate.Embedder.
func (e *Encoder) Embed(ctx context.Context, dst []float32, n int, load func(ctx context.Context, pixels []float32, i int) error) error {
	return e.Blocks(ctx, n, func(ctx context.Context, embedder *evaluate.Embedder, lo, hi int) error {
		return embedder.EmbedEach(ctx, dst[lo*e.Dim:hi*e.Dim], hi-lo, func(ctx context.Context, pixels []float32, i int) error {
			return load(ctx, pixels, lo+i)
		})
	})
}

// Prepare decodes and preprocesses an image that belongs to no dataset. data has the bytes of its file.
func (e *Encoder) Prepare(pixels []float32, data []byte) error {
	img, err := e.Decode(data)
	if err == nil {
		e.Embedders[0].Transform.Eval(pixels, img)
	}
	return err
}
