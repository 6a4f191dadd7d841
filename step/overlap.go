package step

import (
	"context"
	"errors"
	"sync"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/multidevice"
)

// overlap sums gradients over all workers while the backward pass of this worker's last shard
// still goes on. They become complete from the last layer to the first, and so do the buckets (buckets.go).
// All workers therefore run the same collectives in the same order, whenever each gets to its last shard.
type overlap struct {
	*reduction
	ready   chan engine.Part // ranges that have received all of the last shard
	buckets []engine.Part
	missing []int // for each bucket, its trained weights that have not been announced
	begun   bool  // a range has been announced, so the backward pass is through the head

	cancel   context.CancelCauseFunc
	computed chan struct{} // closed when all that is left is communication
	done     chan error
}

var errBackwardFailed = errors.New("the backward pass of this worker failed")

// startOverlap begins to wait for ranges. Until finish it alone uses the ring.
func (r *reduction) startOverlap(ctx context.Context) *overlap {
	o := &overlap{
		reduction: r, ready: make(chan engine.Part, r.params), buckets: r.earlyBuckets(), computed: make(chan struct{}), done: make(chan error, 1),
	}
	o.missing = make([]int, len(o.buckets))
	o.count(r.blocks.Trunk, 1)
	ctx, o.cancel = context.WithCancelCause(ctx)
	go func() { o.done <- o.sum(ctx) }()
	return o
}

// announce says that the gradients [lo, hi) are complete.
func (o *overlap) announce(lo, hi int) { o.ready <- engine.Part{Lo: lo, Hi: hi} }

// finish waits until everything is summed. failed is what became of the backward pass. On an accelerator, that may go on after
// its calls have returned: computed is called once it is really over.
func (o *overlap) finish(failed error, computed func()) error {
	close(o.ready)
	if failed != nil {
		o.cancel(errBackwardFailed)
	}
	<-o.computed
	computed()
	err := <-o.done
	o.cancel(nil)
	if failed != nil {
		return failed
	}
	return err
}

// sum sums every bucket over the workers as soon as it is complete.
func (o *overlap) sum(ctx context.Context) error {
	computed := sync.OnceFunc(func() { close(o.computed) })
	defer computed()
	ring, pipelines := o.place.Ring.(bucketReducer)
	if pipelines && o.place.World > 1 && len(o.buckets) > 0 && multidevice.NestsReduce(o.replica) {
		return o.sumInPipeline(ctx, ring, computed)
	}
	for i, part := range o.buckets {
		if err := o.await(i); err != nil {
			return err
		}
		if err := o.reduce(ctx, part, o.wire(part)); err != nil {
			return err
		}
	}
	return nil
}

// sumInPipeline gives each bucket to the ring without waiting for the earlier ones. Summands are only valid during their Reduce, so
// these calls are nested, and all return when the ring is done.
func (o *overlap) sumInPipeline(ctx context.Context, ring bucketReducer, computed func()) error {
	queue, result := make(chan allreduce.Bucket, len(o.buckets)), make(chan error, 1)
	go func() { result <- ring.AllReduceBuckets(ctx, o.at, gradientsPhase, queue) }()
	wait := sync.OnceValue(func() error { return <-result })
	var enqueue func(i int) error
	enqueue = func(i int) error {
		if i == len(o.buckets) {
			close(queue)
			computed()
			return wait()
		}
		part := o.buckets[i]
		err := o.await(i)
		if err == nil {
			err = o.replica.Reduce(part, func(own engine.Summands) error {
				queue <- allreduce.Bucket{Summands: own, Sums: part.Of(o.blocks.Sums), Parts: o.place.evenParts(part.Len()), Wire: o.wire(part)}
				return enqueue(i + 1)
			})
		}
		if err != nil {
			o.cancel(err)
			_ = wait() // its error follows from this one
		}
		return err
	}
	return enqueue(0)
}

// await waits until all that is trained of bucket i has been announced.
func (o *overlap) await(i int) error {
	for !o.begun || o.missing[i] > 0 {
		p, open := <-o.ready
		if !open {
			return errBackwardFailed
		}
		o.begun = true
		o.count(p, -1)
	}
	return nil
}

// count adds each to o.missing for every trained weight of a range of the trunk.
func (o *overlap) count(p engine.Part, each int) {
	for _, t := range o.trained {
		lo, hi := max(p.Lo, t.Lo), min(p.Hi, t.Hi)
		if lo >= hi {
			continue
		}
		for i, b := range o.buckets {
			o.missing[i] += each * max(0, min(hi, b.Hi)-max(lo, b.Lo))
		}
	}
}
