package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
	"github.com/metrixml/metrix/internal/train/fabric"
	"github.com/metrixml/metrix/run"
)

// reduction is the all-reduce of a step: in buckets during the backward pass (overlap.go), at once for a small network
// (smallnetwork.go), and afterwards whatever these leave.
//
// It sums the vector Blocks.Sums, which has the gradients of the backbone, the head and the proxies, and then the figures. With
// training.Short, gradients are compressed and return as bfloat16. With training.Scaled too, those of the network take one byte each.
type reduction struct {
	replica  engine.Replica
	blocks   *engine.Blocks
	place    *Place
	at       run.Step
	trained  []engine.Part // the trained parts of the backbone's weights
	params   int           // number of the network's parameter tensors
	headOnly bool
	training *engine.Training
	fabric   *fabric.Ring // nil unless the accelerators sum among themselves (fabric.go)
}

// throughHosts reports whether embeddings and gradients are sent over the ring.
func (r *reduction) throughHosts() bool { return r.place.World > 1 && r.fabric == nil }

// reduceRest sums what backward has not summed yet: gradients, and figures that are never rounded.
func (r *reduction) reduceRest(ctx context.Context) error {
	rest := r.blocks.Rest() // all that follows the backbone
	// sumsHeadEarly may hold together with either case before it, and so comes last.
	switch {
	// A small network has summed nothing yet.
	case r.sumsAtOnce():
		return r.reduceAll(ctx)
	// The buckets of the backward pass have covered everything.
	case r.sumsAllEarly():
		return nil
	// The buckets have covered the backbone and the head. In all other cases they have covered at most the backbone.
	case r.sumsHeadEarly():
		rest.Lo = r.blocks.Head.Hi
	}
	// Uncompressed gradients have the same wire format as the figures, so one all-reduce serves both.
	if !r.training.Short {
		return r.reduce(ctx, rest, allreduce.Float32)
	}
	for _, part := range append(r.behindBackbone(rest.Lo), r.figures()) {
		if err := r.reduce(ctx, part, r.wire(part)); err != nil {
			return err
		}
	}
	return nil
}

// behindBackbone cuts the gradients of the head and the proxies, from the index lo on, into parts that each have one wire format.
func (r *reduction) behindBackbone(lo int) []engine.Part {
	b := r.blocks
	parts := []engine.Part{{Lo: lo, Hi: b.Proxies.Hi}}
	if r.training.Scaled { // The gradients of the proxies are not scaled.
		parts = []engine.Part{{Lo: lo, Hi: b.Head.Hi}, b.Proxies}
	}
	return slices.DeleteFunc(parts, func(p engine.Part) bool { return p.Len() == 0 })
}

// figures is the part of Blocks.Sums that has no gradients: the batch statistics, the loss, and what else a step counts.
func (r *reduction) figures() engine.Part {
	return engine.Part{Lo: r.blocks.Proxies.Hi, Hi: r.blocks.Rest().Hi}
}

// wire is the format in which the summed gradients of a part return to the workers.
func (r *reduction) wire(part engine.Part) allreduce.Wire {
	switch {
	case part == r.figures():
		return allreduce.Float32
	case gradscale.Of(r.blocks, r.training, part).On():
		return allreduce.Float8
	case r.training.Short:
		return allreduce.BFloat16
	}
	return allreduce.Float32
}

// reduce sums a part of Blocks.Sums over all workers. The exact integers of each piece go to the rank that owns the piece,
// which sends the sums to all ranks in the format wire.
func (r *reduction) reduce(ctx context.Context, part engine.Part, wire allreduce.Wire) error {
	// A single worker still goes through the ring if the wire format rounds, so that its result is that of several workers.
	if r.place.World == 1 && wire == allreduce.Float32 {
		return r.replica.Reduce(part, nil)
	}
	return r.replica.Reduce(part, func(own engine.Summands) error {
		sum := func() error { return r.place.sumGradients(ctx, r.at, own, part.Of(r.blocks.Sums), wire) }
		// During a step with a fabric, the ring carries the fabric's status, so it must be borrowed.
		if r.fabric != nil {
			return r.fabric.Lend(ctx, r.at, sum)
		}
		return sum()
	})
}
