package step

import (
	"context"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
)

// fewFloats is the number of sums up to which one all-reduce is faster than overlapping a part of it with computation.
const fewFloats = 1 << 17

// sumsAtOnce reports whether the network is so small that the backbone's gradients are summed together with everything else.
// Workers then wait for each other only once. It applies only if several workers train a part of the backbone (r.trained), and if
// their gradients are not compressed (Short).
func (r *reduction) sumsAtOnce() bool {
	return r.place.World > 1 && !r.headOnly && !r.training.Short && len(r.trained) > 0 && len(r.blocks.Sums) <= fewFloats
}

// reduceAll sums all of Blocks.Sums over the workers, in one all-reduce. Replica.Reduce passes this worker's summands of one part to
// its callback. The two calls are nested, so that the summands of the backbone and of the rest are available together.
func (r *reduction) reduceAll(ctx context.Context) error {
	return r.replica.Reduce(r.blocks.Backbone, func(backbone engine.Summands) error {
		return r.replica.Reduce(r.blocks.Rest(), func(rest engine.Summands) error {
			own := joinedSummands{first: backbone, second: rest, at: r.blocks.Backbone.Hi}
			return r.place.sumGradients(ctx, r.at, own, r.blocks.Sums, allreduce.Float32)
		})
	})
}

// joinedSummands is the summands of two consecutive parts. The second begins at the index at.
type joinedSummands struct {
	first, second engine.Summands
	at            int
}

// split splits x, the elements from lo on, at the border of the two parts, and calls do for each piece that is not empty.
// do gets the index at which the piece begins within its own part.
func (j joinedSummands) split(x []int64, lo int, do func(s engine.Summands, x []int64, lo int) error) error {
	n := min(len(x), max(0, j.at-lo)) // number of elements in the first part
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
func (j joinedSummands) Load(dst []int64, lo int) error {
	return j.split(dst, lo, engine.Summands.Load)
}

// Add implements allreduce.Integers.
func (j joinedSummands) Add(dst []int64, lo int) error { return j.split(dst, lo, engine.Summands.Add) }

// Finish implements allreduce.Integers.
func (j joinedSummands) Finish(others []int64, lo int) error {
	return j.split(others, lo, engine.Summands.Finish)
}
