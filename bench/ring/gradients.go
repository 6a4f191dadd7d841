package main

import (
	"context"
	"math"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// bucket is how many gradients a step sums at a time.
const bucket = 2 << 20

// sumFormats maps each value of train.wire to the format in which the sums come back to the ranks.
var sumFormats = map[string]allreduce.Wire{"exact": allreduce.Float32, "short": allreduce.BFloat16, "byte": allreduce.Float8}

// gradients are the synthetic gradients of a rank. They are integers in Exact if they stand for several shards, and otherwise
// floats in Sums.
type gradients struct {
	engine.Blocks
	training  engine.Training
	sumFormat allreduce.Wire
	layers    []float32 // pattern of gradients that is repeated to fill Sums
}

// newGradients returns the gradients of a rank, in a network that is all backbone. With -summed or the wire format byte, they stand for
// several shards. Each rank counts as one shard of the batch.
func newGradients(cfg allreduce.Config, o options) (*gradients, error) {
	g := &gradients{sumFormat: sumFormats[o.wire], layers: layers(cfg.Rank, o.wire)}
	g.training = engine.Training{Shards: cfg.World, ClipValue: 1e3, Short: o.wire == "short"}
	g.Sums = make([]float32, o.floats)
	g.Backbone.Hi, g.Proxies.Hi = o.floats, o.floats
	if !o.summed && o.wire != "byte" {
		return g, nil
	}
	g.refill()
	g.Exact = make([]int64, o.floats)
	if g.training.Short {
		return g, exact.AddRounded(g.Exact, g.Sums, cfg.World)
	}
	return g, exact.Add(g.Exact, g.Sums, cfg.World)
}

// layers returns gradients like those of seven layers. For the wire format byte, they are multiples of the quantisation step.
// They then have enough outliers to take 1.1 bytes each on average, as gradients do in training.
func layers(rank run.Rank, wire string) []float32 {
	const layer, step = 1 << 16, 1. / 512
	r := random.Of(1, random.Test, uint64(rank))
	x := make([]float32, 7*layer)
	for i := range x {
		if wire == "byte" {
			x[i] = float32(step * math.Round(30*r.Norm()*math.Exp(0.7*r.Norm())))
		} else {
			x[i] = float32(1e-3 * r.Norm() / float64(1+i/layer))
		}
	}
	return x
}

// refill fills Sums with the gradients again, since an all-reduce overwrites them. It does nothing if the gradients are the
// integers in Exact, which an all-reduce leaves unchanged.
func (g *gradients) refill() {
	if g.Exact != nil {
		return
	}
	for at := 0; at < len(g.Sums); {
		at += copy(g.Sums[at:], g.layers)
	}
}

// sum adds the gradients of all ranks, in buckets. It begins at the end of the vector, as a backward pass does.
func (g *gradients) sum(ctx context.Context, ring *allreduce.Ring, step run.Step) error {
	buckets := make(chan allreduce.Bucket, len(g.Sums)/bucket+1)
	for hi := len(g.Sums); hi > 0; hi -= bucket {
		part := engine.Part{Lo: max(0, hi-bucket), Hi: hi}
		// Reduce takes the exact sums of earlier shards, and the floats of the last shard. Here a rank has only one of the two.
		shardSums, lastShard := []int64(nil), part.Of(g.Sums)
		if g.Exact != nil {
			shardSums, lastShard = g.Exact[part.Lo:part.Hi], nil
		}
		err := host.Reduce(&g.Blocks, &g.training, part, shardSums, lastShard, func(own engine.Summands) error {
			// The host's summands stay valid after this function.
			buckets <- allreduce.Bucket{Summands: own, Sums: part.Of(g.Sums), Parts: pieces(part.Len(), g.training.Shards), Wire: g.sumFormat}
			return nil
		})
		if err != nil {
			return err
		}
	}
	close(buckets)
	return ring.AllReduceBuckets(ctx, step, "gradients", buckets)
}

// pieces cuts n gradients into one piece of whole blocks for each rank, and returns the lengths. The last rank also gets the remainder.
func pieces(n, world int) []int {
	// cut is where the piece of rank r begins: its even share, rounded down to a multiple of exact.Block.
	cut := func(r int) int { return n * r / world &^ (exact.Block - 1) }
	lengths := make([]int, world)
	for r := range lengths {
		lengths[r] = cut(r+1) - cut(r)
	}
	lengths[world-1] += n % exact.Block
	return lengths
}
