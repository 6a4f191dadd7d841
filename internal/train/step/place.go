package step

import (
	"context"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/run"
)

// Ring connects the workers of a generation, see allreduce.Ring. If it also has that type's methods AllReduce and
// AllReduceBuckets, gradients are summed with them: the bits are the same, in less time. Either all ranks have them, or none.
type Ring interface {
	AllGather(ctx context.Context, step run.Step, phase string, x []float32, parts []int) error
	AllGatherAs(ctx context.Context, step run.Step, phase string, x []float32, parts []int, wire allreduce.Wire) error
	ReduceScatterInt64(ctx context.Context, step run.Step, phase string, x []int64, parts []int) error
	ReduceScatterIntegers(ctx context.Context, step run.Step, phase string, x allreduce.Integers, parts []int) error
	Exchange(ctx context.Context, step run.Step, phase string, send, recv [][]float32, wire allreduce.Wire) error
}

// allReducer is an optional method of a Ring, which all-reduces in one call.
type allReducer interface {
	AllReduce(ctx context.Context, step run.Step, phase string, x allreduce.Integers, sums []float32, parts []int, wire allreduce.Wire) error
}

// bucketReducer is an optional method of a Ring, which sums the buckets of a backward pass in a pipeline.
type bucketReducer interface {
	AllReduceBuckets(ctx context.Context, step run.Step, phase string, buckets <-chan allreduce.Bucket) error
}

var (
	_ allReducer    = (*allreduce.Ring)(nil)
	_ bucketReducer = (*allreduce.Ring)(nil)
)

// gradientsPhase names the all-reduce of gradients in errors.
const gradientsPhase = "gradients"

// Place is where a worker stands in one generation: its ring, its rank, and who owns which rows of the
// global batch.
type Place struct {
	Ring  Ring
	Rank  run.Rank
	World int
	Own   run.Shards

	shardRows int   // rows of a shard
	rowsOf    []int // number of rows of each rank
	lo, hi    int   // own rows of the global batch
}

// NewPlace returns the place of a rank. members has the shards of each rank, and shardRows is the number of rows of a shard.
func NewPlace(ring Ring, rank run.Rank, members []run.Shards, shardRows int) *Place {
	p := &Place{Ring: ring, Rank: rank, World: len(members), Own: members[rank], shardRows: shardRows}
	for _, m := range members {
		p.rowsOf = append(p.rowsOf, m.Count*shardRows)
	}
	p.lo, p.hi = p.span(int(rank))
	return p
}

// Rows returns the own rows [lo, hi) of the global batch.
func (p *Place) Rows() (lo, hi int) { return p.lo, p.hi }

// sumGradients leaves the sums of own over all ranks in sums, on every rank. sums must be the range of Blocks.Sums for which
// Replica.Reduce has supplied own, because own.Finish writes its totals there.
func (p *Place) sumGradients(ctx context.Context, step run.Step, own allreduce.Integers, sums []float32, wire allreduce.Wire) error {
	parts := p.evenParts(len(sums))
	if ring, ok := p.Ring.(allReducer); ok {
		return ring.AllReduce(ctx, step, gradientsPhase, own, sums, parts, wire)
	}
	// The reduce-scatter calls own.Finish, which fills this rank's part of sums. The all-gather brings the other ranks' parts.
	if err := p.Ring.ReduceScatterIntegers(ctx, step, gradientsPhase, own, parts); err != nil {
		return err
	}
	return p.Ring.AllGatherAs(ctx, step, gradientsPhase, sums, parts, wire)
}

// span is the rows [lo, hi) of the batch that a rank owns.
func (p *Place) span(rank int) (lo, hi int) {
	for _, n := range p.rowsOf[:rank] {
		lo += n
	}
	return lo, lo + p.rowsOf[rank]
}

// batchParts returns the number of values of each rank's rows of the batch, if a row has width values.
func (p *Place) batchParts(width int) []int {
	parts := make([]int, p.World)
	for r, n := range p.rowsOf {
		parts[r] = n * width
	}
	return parts
}

// evenParts divides n values evenly among the ranks, in whole blocks of exact.AddRounded, and returns the size of each rank's part.
func (p *Place) evenParts(n int) []int {
	parts := make([]int, p.World)
	for r := range parts {
		lo, hi := run.Part((n+exact.Block-1)/exact.Block, run.Rank(r), p.World)
		parts[r] = min(n, hi*exact.Block) - min(n, lo*exact.Block)
	}
	return parts
}
