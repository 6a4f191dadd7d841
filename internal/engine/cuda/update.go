//go:build gpu

package cuda

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/model"
)

// This file has the methods of replica that sum the gradients of a step and update the weights. r.fixed has the GPU's memory for each
// space. The space ofGrads has a float32 gradient for each weight. The space ofSums has their exact sums, as int64, and an overflow flag.
//
// r.blocks has the host's copies. Its Sums receives the gradients that are summed over all workers. r.deviceSums keeps track of which sums
// the host has fetched from the GPU. An engine.Part is a range of the weights, which lie in the order backbone, head, proxies.
// runNow runs the commands of a builder at once.

// Begin implements engine.Replica. It clears the gradients and the sums for a new step, on the host and on the GPU. Its
// argument, the number of own shards, is not needed.
func (r *replica) Begin(int) error {
	if r.closed {
		return errClosed
	}
	r.deviceSums.Begin(r.blocks)
	if err := r.device.enter(); err != nil {
		return err
	}
	defer r.device.leave()
	for _, s := range []space{ofGrads, ofSums} {
		if err := r.device.zero(r.fixed[s].Address, r.fixed[s].Bytes); err != nil {
			return err
		}
	}
	return nil
}

// addToExactSums adds the gradients of a stage to the exact sums, and clears the gradients for the next shard. The caller
// must have entered the device.
func (r *replica) addToExactSums(s model.Stage) error {
	lo, hi := r.network.StageRange(s)
	n, gradients := int64(hi-lo), place{space: ofGrads, offset: floatBytes * int64(lo)}
	// limit is the largest magnitude that a summand may have, so that the sum over all shards cannot overflow.
	limit := float32(exact.Max(r.training.Shards))
	b := &builder{}
	// Short rounds the gradients to about 15 bits, in blocks of exact.Block, so that their sums take fewer bytes between workers.
	if r.training.Short {
		b.launch("exact_round", kernels.Blocks((hi-lo+exact.Block-1)/exact.Block), gradients, n)
	}
	// exact_add takes the limit of a summand as the bits of a float, and sets the overflow flag if a gradient exceeds it.
	b.launch("exact_add", kernels.Each(n), place{space: ofSums, offset: exactBytes * int64(lo)}, gradients, int32(math.Float32bits(limit)),
		place{space: ofSums, offset: r.overflowFlagOffset()}, n)
	if err := r.runNow(b); err != nil {
		return err
	}
	return r.device.zero(r.fixed[ofGrads].Address+uintptr(gradients.offset), floatBytes*n)
}

// checkRange asks the GPU whether a summand has been too large for an exact sum, and returns exact.ErrRange if so. The caller
// must have entered the device.
func (r *replica) checkRange() error {
	flag := make([]int32, 1)
	if err := r.device.download(bytesOf(flag), r.fixed[ofSums].Address+uintptr(r.overflowFlagOffset())); err != nil {
		return err
	}
	if flag[0] != 0 {
		return exact.ErrRange
	}
	return nil
}

// Reduce implements engine.Replica. It downloads the sums that a part needs, and calls sum to all-reduce them into Blocks.Sums. sum is
// nil for a worker without peers, whose sums may then stay on the GPU.
func (r *replica) Reduce(part engine.Part, sum func(engine.Summands) error) error {
	return r.deviceSums.Reduce(r.blocks, r.training, part, sum, r.downloadSums)
}

// downloadSums downloads the exact sums of a stage's gradients.
func (r *replica) downloadSums(s model.Stage, dst []int64) error {
	if err := r.device.enter(); err != nil {
		return err
	}
	defer r.device.leave()
	lo, _ := r.network.StageRange(s)
	if err := r.device.download(bytesOf(dst), r.fixed[ofSums].Address+exactBytes*uintptr(lo)); err != nil {
		return err
	}
	return r.checkRange()
}

// Update implements engine.Replica. It applies the optimiser with the learning rate lr, and with headOnly leaves the backbone as it is.
// There are three cases:
//
//   - The GPU has no kernel for the update (!r.updatesOnGPU). The host updates the weights, which are uploaded before their next use.
//   - The sums have been reduced on the host. All gradients are uploaded, and the GPU updates the weights.
//   - The network's sums have never left the GPU (r.deviceSums.Alone). Only the proxies' gradients are uploaded, and the GPU converts
//     its own sums to gradients before it updates the weights.
func (r *replica) Update(lr float64, headOnly bool) error {
	blocks, training := r.blocks, r.training
	if r.closed {
		return errClosed
	}
	if !r.updatesOnGPU {
		return host.Update(blocks, training, lr, headOnly)
	}
	// active is the range of the weights that this update changes.
	active := host.Active(blocks, headOnly)
	// ClipNorm scales the gradients in blocks.Sums. If the run clips by norm, the host has all of them, so Alone is false.
	if err := host.ClipNorm(blocks, training, active); err != nil {
		return err
	}
	if err := r.device.enter(); err != nil {
		return err
	}
	defer r.device.leave()
	// uploadWeights does nothing unless the caller has written to Blocks since the last upload.
	if err := r.uploadWeights(); err != nil {
		return err
	}
	// onHost is the range of the active weights whose gradients the host has.
	onHost := active
	if r.deviceSums.Alone {
		onHost.Lo = blocks.Proxies.Lo
	}
	if err := r.device.upload(r.fixed[ofGrads].Address+floatBytes*uintptr(onHost.Lo), bytesOf(onHost.Of(blocks.Sums))); err != nil {
		return err
	}
	commands := &builder{}
	if r.deviceSums.Alone {
		// No download has checked the overflow flag in this step, and the host has not clipped these gradients by value.
		if err := r.checkRange(); err != nil {
			return err
		}
		commands.sumsToGradients(engine.Part{Lo: active.Lo, Hi: blocks.Head.Hi}, float32(training.ClipValue))
	}
	if err := commands.optimizerStep(training, blocks, lr, active); err != nil {
		return err
	}
	if err := r.runNow(commands); err != nil {
		return fmt.Errorf("cuda: updating: %w", err)
	}
	// The GPU now has newer weights than Blocks, and the copies in cuDNN's layout that convolutions read are out of date.
	r.gpuIsNewer = true
	r.convWeightsCurrent = false
	// TakeTrained folds the step's batch statistics into the running statistics of the batch norms (Buffers). The GPU gets a copy.
	host.TakeTrained(blocks, headOnly)
	return r.device.upload(r.fixed[ofBuffers].Address, bytesOf(blocks.Buffers))
}
