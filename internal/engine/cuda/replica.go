//go:build gpu

package cuda

import (
	"gorgonia.org/cu"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// replica is a network on a GPU, with its weights, statistics, gradients and optimizer.
type replica struct {
	device   *device
	network  *model.Network
	blocks   *engine.Blocks   // the caller's copy of the weights, statistics and optimizer, in the host's memory
	training *engine.Training // nil for a replica that only embeds

	// layout says where the copies of the weights lie that convolutions read; see copyConvWeights.
	layout       *layout
	memory       *lower.Pool                        // pool of GPU memory
	fixed        [spaces]lower.Piece                // for each space, the memory that lasts as long as the replica, such as the parameters
	programs     *lower.Cache[programKey, *program] // the programs that have been built, for reuse
	updatesOnGPU bool                               // the GPU, and not the host, updates the weights, which it does if host.Moves allows it

	uploadedVersion    uint64 // the Blocks.Version that the GPU has; valid if hasUploaded is set
	hasUploaded        bool
	gpuIsNewer         bool // the GPU has newer weights than Blocks
	convWeightsCurrent bool // the copies of the weights that convolutions read are up to date
	// deviceSums implements Reduce, on the sums that it has this replica download.
	deviceSums host.DeviceSums
	// dMaps is the result of Backward, whose memory the next call reuses.
	dMaps  []float32
	closed bool
}

// pieceUnit is the granularity of allocations of GPU memory, in bytes.
const pieceUnit = 2 << 20

// open creates a replica. The caller must have entered the device.
func open(d *device, c engine.Config, precision engine.Precision) (_ *replica, err error) {
	r := &replica{
		device: d, network: c.Network, blocks: c.Blocks, training: c.Training, updatesOnGPU: host.Moves(c.Training),
		layout:   newLayout(c.Network, precision),
		programs: lower.NewCache[programKey, *program](),
		memory:   lower.NewPool(pieceUnit, d.alloc, func(x lower.Piece) error { return d.free(x.Address) }),
	}
	defer func() {
		if err != nil {
			_ = r.memory.Close() // the first error is the one reported
		}
	}()
	// The graphs are built only because that registers every convolution in the layout. allocateFixed needs their total size.
	for _, s := range []model.Stage{model.Backbone, model.Head} {
		if _, err := newGraph(r.layout, s, engine.Frozen); err != nil {
			return nil, err
		}
	}
	return r, r.allocateFixed()
}

// allocateFixed allocates the memory that lasts as long as the replica.
func (r *replica) allocateFixed() (err error) {
	b := r.blocks
	// ofParams has Blocks.Weights, and ofWeights only the copies that convolutions read. ofBuffers has the running statistics, and
	// ofStatistics those of a batch. ofGrads has the gradients of one shard, ofSums their exact sums over the shards, and ofMoments
	// the optimizer's state.
	sizes := map[space]int{ofParams: floatBytes * len(b.Weights), ofBuffers: floatBytes * len(b.Buffers), ofWeights: int(r.layout.bytes)}
	if r.training != nil {
		sizes[ofGrads] = sizes[ofParams]
		sizes[ofSums] = int(r.overflowFlagOffset()) + alignment // the sums, and one aligned unit for the flag
		sizes[ofStatistics] = sizes[ofBuffers]
	}
	if r.updatesOnGPU {
		sizes[ofMoments] = floatBytes * len(b.Optimizer.Block())
	}
	for s, bytes := range sizes {
		if r.fixed[s], err = r.memory.Get(int64(bytes)); err != nil {
			return err
		}
	}
	return nil
}

// overflowFlagOffset returns the offset in ofSums of the flag which says that a summand was out of range. The flag follows the sums,
// of which there is one for each parameter up to the end of the head (Head.Hi), of exactBytes each.
func (r *replica) overflowFlagOffset() int64 { return aligned(exactBytes * int64(r.blocks.Head.Hi)) }

// uploadWeights uploads what the caller has written to Blocks, unless the GPU has that version. The caller must have entered the device.
func (r *replica) uploadWeights() error {
	b := r.blocks
	if r.hasUploaded && r.uploadedVersion == b.Version {
		return nil
	}
	bySpace := map[space][]float32{ofParams: b.Weights, ofBuffers: b.Buffers}
	if r.updatesOnGPU {
		bySpace[ofMoments] = b.Optimizer.Block()
	}
	for s, x := range bySpace {
		if err := r.device.upload(r.fixed[s].Address, bytesOf(x)); err != nil {
			return err
		}
	}
	r.uploadedVersion = b.Version
	r.hasUploaded = true
	r.gpuIsNewer = false
	r.convWeightsCurrent = false
	return nil
}

// Fetch implements engine.Replica. It downloads the weights and the optimizer's moments to Blocks.
func (r *replica) Fetch() error {
	b := r.blocks
	// There is nothing to fetch if the GPU has made no update. If the caller has written to Blocks since the last upload, its values
	// count and must not be overwritten.
	if !r.gpuIsNewer || r.uploadedVersion != b.Version {
		return nil
	}
	if err := r.device.enter(); err != nil {
		return err
	}
	defer r.device.leave()
	if err := r.device.download(bytesOf(b.Weights), r.fixed[ofParams].Address); err != nil {
		return err
	}
	// The GPU is newer only if it has updated the weights, so it has the moments too.
	if err := r.device.download(bytesOf(host.Moments(b)), r.fixed[ofMoments].Address); err != nil {
		return err
	}
	r.gpuIsNewer = false
	return nil
}

// copyConvWeights makes the copies of the weights that convolutions read, unless they are up to date. The caller must have
// entered the device.
func (r *replica) copyConvWeights() error {
	if r.convWeightsCurrent {
		return nil
	}
	// The builder only collects the commands that copy, so its graph needs nothing but the layout. runNow executes them.
	b := &builder{graph: &graph{layout: r.layout}}
	b.copyWeights()
	err := r.runNow(b)
	r.convWeightsCurrent = err == nil
	return err
}

// Close implements engine.Replica. It waits for the GPU's work, and frees the memory. It fetches nothing.
func (r *replica) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	if err := r.device.enter(); err != nil {
		return ignoreLost(err) // the memory of a lost GPU is gone with it
	}
	defer r.device.leave()
	if err := ignoreLost(r.device.check(cu.Synchronize(), "closing a replica")); err != nil {
		return err
	}
	return ignoreLost(r.memory.Close())
}

// ignoreLost returns nil for the error of a lost GPU, and any other error unchanged.
func ignoreLost(err error) error {
	if FailureOf(err) == Lost {
		return nil
	}
	return err
}
