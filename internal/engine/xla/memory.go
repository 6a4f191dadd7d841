package xla

import (
	"cmp"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/host"
)

// This file tells how much memory a device has and uses. An accelerator is the replica on one device, seen as an engine.Accelerator.
// A limit is the number of bytes that the device's allocator may take. The worker's budget (gpumemory.Budget), if it has one, gives the
// limit to plan with in its place.

// Memory describes the training for an estimate of its memory, without the batch. It also returns the limit to plan with, which is
// 0 if the device has none.
func (a accelerator) Memory() (run gpumemory.Run, limit int64) {
	b, t := a.blocks, a.training
	// Short and Scaled are the formats in which gradients travel between workers; see engine.Training.
	run = gpumemory.Run{
		Network: a.network, BF16: a.precision == engine.BF16, FusedAttention: a.fusesAttention(), Proxies: b.Proxies.Len(),
		EMA: len(b.Averages) > 0, ClipNorm: t.ClipNorm > 0, GPUs: a.deviceCount, ThroughHost: t.Short, ByteWire: t.Scaled, NCCL: a.budget.NCCL,
	}
	if updatesOnDevice := len(a.trainedParts) > 0; updatesOnDevice {
		// A device that follows another (multidevice.Follower) has no moments in its own blocks, so they are counted in the leader's.
		// run.Moments is their number for each weight, such as 2 for Adam.
		run.Moments = len(host.Moments(cmp.Or(a.leader, b))) / len(b.Weights)
	}
	return run, cmp.Or(a.budget.Limit, a.memoryFigure(limitBytes))
}

// EmptyLimit returns the limit that Memory would return if no other process used the device.
func (a accelerator) EmptyLimit() int64 { return cmp.Or(a.budget.Empty, a.memoryFigure(limitBytes)) }

// spareShare is the fraction of the usable memory that Reserve leaves free. Reserving only makes a run faster, which is worth no risk.
const spareShare = 0.15

// Reserve implements engine.Accelerator. It reports whether the device has room for the activations of the given passes, each of the
// given rows, and for bytes more. It allocates the memory once and frees it again, because other processes may be using the GPU.
// The allocator then keeps that memory for this process.
func (a accelerator) Reserve(passes, rows int, bytes int64) bool {
	run, limit := a.Memory()
	run.Rows, run.Shards = rows, passes
	// BatchBytes, the part that depends on mixup and loss, is left out of the estimate.
	needed := bytes + run.Bytes() - run.BatchBytes()
	if gpumemory.ForcesRecomputing() || float64(needed) > (1-spareShare)*float64(run.Usable(limit)) {
		return false
	}
	const pieceBytes = 256 << 20
	const pieceFloats = pieceBytes / 4
	var pieces []handle
	defer func() { a.free(pieces...) }()
	// Only what is not in use yet is allocated. Each piece is the result of a program that broadcasts one float.
	for missing := needed - a.memoryFigure(usedBytes); missing >= pieceBytes; missing -= pieceBytes {
		v := newInvocation(a.client)
		results, err := v.run(v.broadcast(uploadArgument(v, []float32{0}), tensor{dims: []int{pieceFloats, 1}}, 1))
		pieces = append(pieces, results...)
		if err != nil || a.awaitBuffer(results[0]) != nil {
			return false
		}
	}
	return true
}

// hasRoom reports whether the device can spare the given bytes beside the bytes in use. A device without a limit always can.
func (c *client) hasRoom(bytes int64) bool {
	limit := c.memoryFigure(limitBytes)
	if c.budget.Limit != 0 {
		limit = min(limit, c.budget.Limit)
	}
	return limit == 0 || float64(c.memoryFigure(usedBytes)+bytes) <= (1-spareShare)*float64(limit)
}

// Indices of the statistics of a device's allocator: the bytes that this process uses, their peak, their limit,
// and the bytes that the allocator has taken from the driver.
const (
	usedBytes  = -1 // the plugin returns it apart from the others
	peakBytes  = 0
	limitBytes = 3
	poolBytes  = 8
)

// memoryFigure returns the allocator's statistic with index i, or 0 if the device does not report it, as a CPU does not.
func (c *client) memoryFigure(i int) int64 {
	args := struct { // the layout of PJRT_Device_MemoryStats_Args
		header
		device  handle
		inUse   int64
		figures [16]struct {
			value int64
			known bool
		}
	}{device: c.device}
	if err := call(c.plugin, deviceMemory, &args); err != nil { // The call fills in args.
		return 0
	}
	switch {
	case i == usedBytes:
		return args.inUse
	case !args.figures[i].known:
		return 0
	}
	return args.figures[i].value
}
