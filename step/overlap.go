package step

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/engine"
)

// bucketFloats is how many gradients are summed over the workers at a time while backward goes on:
// enough to keep the ring busy, few enough that little is left when the first layer is done.
const bucketFloats = 2 << 20

// lastFloats is how many gradients of the first layers are a bucket of their own: nothing else goes on while they are summed.
const lastFloats = 1 << 19

// overlap sums the trunk's gradients over all workers while the backward of this worker's last shard
// still goes on. They become complete from the last layer to the first, and so do buckets, equal
// ranges of the flat block counted from its end. All workers therefore run the same collectives in
// the same order, whenever each gets to its last shard.
type overlap struct {
	ready  chan engine.Part // ranges that have received all of the last shard
	cancel context.CancelCauseFunc
	done   chan error
}

var errBackwardFailed = errors.New("the backward pass of this worker failed")

// startOverlap begins to wait for ranges. Until finish it alone uses the ring.
func (r *reduction) startOverlap(ctx context.Context) *overlap {
	ctx, cancel := context.WithCancelCause(ctx)
	o := &overlap{ready: make(chan engine.Part, r.params), cancel: cancel, done: make(chan error, 1)}
	go func() { o.done <- r.sumBuckets(ctx, o.ready) }()
	return o
}

// announce says that the gradients [lo, hi) are complete.
func (o *overlap) announce(lo, hi int) { o.ready <- engine.Part{Lo: lo, Hi: hi} }

// finish waits until everything is summed. failed is what became of the backward.
func (o *overlap) finish(failed error) error {
	close(o.ready)
	if failed != nil {
		o.cancel(errBackwardFailed)
	}
	err := <-o.done
	o.cancel(nil)
	if failed != nil {
		return failed
	}
	return err
}

// sumBuckets sums every bucket of the trunk over the workers once all of it that is trained has been announced, the
// last bucket first. Where nothing is trained, nothing is summed.
func (r *reduction) sumBuckets(ctx context.Context, ready <-chan engine.Part) error {
	buckets := bucketsOf(r.blocks.Trunk)
	if r.sumsAtOnce() {
		buckets = nil
	}
	missing, wire := make([]int, len(buckets)), allreduce.Float32
	if r.short {
		wire = allreduce.BFloat16
	}
	count := func(p engine.Part, each int) {
		for _, t := range r.trained {
			for i, b := range buckets {
				missing[i] += each * max(0, min(p.Hi, t.Hi, b.Hi)-max(p.Lo, t.Lo, b.Lo))
			}
		}
	}
	count(r.blocks.Trunk, 1)
	summed := slices.Clone(missing)
	if r.sumsHeadEarly() {
		p, open := <-ready // the backward pass is through the head
		if !open {
			return errBackwardFailed
		}
		count(p, -1)
		if err := r.reduce(ctx, r.blocks.Head, wire); err != nil {
			return err
		}
	}
	for i, b := range buckets {
		if summed[i] == 0 {
			continue
		}
		for missing[i] > 0 {
			p, open := <-ready
			if !open {
				return errBackwardFailed
			}
			count(p, -1)
		}
		if err := r.reduce(ctx, b, wire); err != nil {
			return err
		}
	}
	return nil
}

// sumsHeadEarly reports whether the gradients of the head are summed before those of the trunk, and not with all else: if they
// are many, and not rounded together with those of proxies.
func (r *reduction) sumsHeadEarly() bool {
	return !r.headOnly && !r.short && len(r.trained) > 0 && r.blocks.Head.Len() > fewFloats
}

// bucketsOf cuts a part into buckets, from its end. Their bounds are multiples of lastFloats, so that they cut no
// block of exact.AddRounded.
func bucketsOf(p engine.Part) (buckets []engine.Part) {
	for hi := p.Hi; hi > p.Lo; {
		lo := max(p.Lo, (hi-1)/bucketFloats*bucketFloats)
		if hi > lastFloats {
			lo = max(lo, lastFloats)
		}
		buckets = append(buckets, engine.Part{Lo: lo, Hi: hi})
		hi = lo
	}
	return buckets
}
