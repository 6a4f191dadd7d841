package step

import (
	"context"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/run"
)

// reduction is the all-reduce of a step's gradients: in buckets during the backward pass (overlap.go), at once for a small network
// (smallnetwork.go), and the rest afterwards.
type reduction struct {
	replica  engine.Replica
	blocks   *engine.Blocks
	place    *Place
	at       run.Step
	trained  []engine.Part // of the trunk's weights
	params   int           // tensors of the network
	headOnly bool
	short    bool // gradients are compressed
}

// reduceRest sums what backward has not summed yet: gradients, and figures that are never rounded.
func (r *reduction) reduceRest(ctx context.Context) error {
	rest := r.blocks.Rest()
	if r.sumsAtOnce() {
		return r.reduceAll(ctx)
	}
	if r.sumsHeadEarly() {
		rest.Lo = r.blocks.Head.Hi
	}
	if !r.short {
		return r.reduce(ctx, rest, allreduce.Float32)
	}
	figures := r.blocks.Proxies.Hi
	if err := r.reduce(ctx, engine.Part{Lo: rest.Lo, Hi: figures}, allreduce.BFloat16); err != nil {
		return err
	}
	return r.reduce(ctx, engine.Part{Lo: figures, Hi: rest.Hi}, allreduce.Float32)
}

// reduce sums a part of Blocks.Sums over all workers: whole integers travel to the rank that owns a piece,
// the piece's values travel to everybody as wire has them.
func (r *reduction) reduce(ctx context.Context, part engine.Part, wire allreduce.Wire) error {
	if r.place.World == 1 && wire == allreduce.Float32 {
		return r.replica.Reduce(part, nil)
	}
	return r.replica.Reduce(part, func(own engine.Summands) error {
		return r.place.sumGradients(ctx, r.at, own, part.Of(r.blocks.Sums), wire)
	})
}
