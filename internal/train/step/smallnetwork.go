package step

import (
	"context"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
)

// fewFloats is how many sums travel faster at once than a part of them while others are computed.
const fewFloats = 1 << 17

// sumsAtOnce reports whether the backbone's gradients wait for all else that a step sums, because the network is small:
// workers then wait for each other once.
func (r *reduction) sumsAtOnce() bool {
	return r.place.World > 1 && !r.headOnly && !r.training.Short && len(r.trained) > 0 && len(r.blocks.Sums) <= fewFloats
}

// reduceAll sums all of Blocks.Sums.
func (r *reduction) reduceAll(ctx context.Context) error {
	return r.replica.Reduce(r.blocks.Backbone, func(backbone engine.Summands) error {
		return r.replica.Reduce(r.blocks.Rest(), func(rest engine.Summands) error {
			own := joined{backbone, rest, r.blocks.Backbone.Hi}
			return r.place.sumGradients(ctx, r.at, own, r.blocks.Sums, allreduce.Float32)
		})
	})
}

// joined are two parts that follow each other, the second one from number at on.
type joined struct {
	first, second engine.Summands
	at            int
}

// each calls do for what x, the elements from lo on, has of either part.
func (j joined) each(x []int64, lo int, do func(s engine.Summands, x []int64, lo int) error) error {
	n := min(len(x), max(0, j.at-lo))
	if n > 0 {
		if err := do(j.first, x[:n], lo); err != nil {
			return err
		}
	}
	if n == len(x) {
		return nil
	}
	return do(j.second, x[n:], lo+n-j.at)
}

// Load implements allreduce.Integers.
func (j joined) Load(dst []int64, lo int) error { return j.each(dst, lo, engine.Summands.Load) }

// Add implements allreduce.Integers.
func (j joined) Add(dst []int64, lo int) error { return j.each(dst, lo, engine.Summands.Add) }

// Finish implements allreduce.Integers.
func (j joined) Finish(others []int64, lo int) error {
	return j.each(others, lo, engine.Summands.Finish)
}
