package step

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
)

// overlap sums gradients over all workers while the backward pass of this worker's last shard
// still goes on. They become complete from the last layer to the first, and so do the buckets (buckets.go).
// All workers therefore run the same collectives in the same order, whenever each gets to its last shard.
//
// The step calls startOverlap, then announce from the backward pass, and then finish. Meanwhile, a goroutine runs sum. The embedded
// reduction has the replica, the ring and the layout of the gradients. A range or a bucket is a part of engine.Blocks.Sums. The figures
// are the end of that vector, which has no gradients but the loss and the batch statistics. Only the goroutine of sum uses unannounced
// and headDone.
type overlap struct {
	*reduction
	announcements chan engine.Part // ranges whose gradients the last shard has completed
	buckets       []engine.Part    // in the order in which they are summed; empty with a fabric, and for a small network
	unannounced   []int            // for each bucket, the number of its trained weights that have not been announced
	headDone      bool             // a range has been announced, so the backward pass is through the head

	figuresReady chan struct{}   // closed when the figures of the step are complete
	summed       []chan struct{} // for each bucket, closed when it has the sums of all workers

	cancel       context.CancelCauseFunc // ends the context of sum
	backwardOver chan struct{}           // closed when sum needs nothing more from the backward pass, so only communication is left
	done         chan struct{}           // closed when sum has returned, and err has its result
	err          error
}

var errBackwardFailed = errors.New("the backward pass of this worker failed")

// startOverlap begins to wait for complete ranges. Until finish, nothing else may use the ring.
func (r *reduction) startOverlap(ctx context.Context) *overlap {
	o := &overlap{
		// The channel has room for an announcement of every parameter tensor, so that announce never blocks.
		reduction: r, announcements: make(chan engine.Part, r.params), buckets: r.earlyBuckets(),
		figuresReady: make(chan struct{}), backwardOver: make(chan struct{}), done: make(chan struct{}),
	}
	for range o.buckets {
		o.summed = append(o.summed, make(chan struct{}))
	}
	o.unannounced = make([]int, len(o.buckets))
	o.addMissing(r.blocks.Backbone, +1) // At first, all trained weights of the backbone are still to be announced.
	ctx, o.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(o.done)
		o.err = o.sum(ctx)
	}()
	return o
}

// announce says that the gradients [lo, hi) are complete.
func (o *overlap) announce(lo, hi int) { o.announcements <- engine.Part{Lo: lo, Hi: hi} }

// finish waits until everything is summed. backwardErr is the error of the backward pass, or nil. Meanwhile it does the host's
// work: w.readLoss completes the figures, w.prepare prepares the next step, and w.computed notes that the backward pass is over.
// Each of these acts only at its first call.
func (o *overlap) finish(backwardErr error, w hostWork) error {
	close(o.announcements) // The backward pass has returned, so no announcement follows.
	err := backwardErr
	if err == nil {
		err = o.doHostWork(w)
	}
	if err != nil {
		o.cancel(errBackwardFailed)
	}
	// Even after a failure, the goroutine must have ended before the ring is used again.
	<-o.backwardOver
	w.computed()
	<-o.done
	o.cancel(nil) // This only releases the context.
	return cmp.Or(err, inStage("backward", o.err))
}

// doHostWork does the work of w, and delivers the sums that arrive. An accelerator may meanwhile still be in the backward pass, whose
// calls have returned.
func (o *overlap) doHostWork(w hostWork) error {
	if err := w.readLoss(); err != nil {
		return err
	}
	close(o.figuresReady)
	if err := w.prepare(); err != nil {
		return err
	}
	return o.deliver(w.computed)
}

// deliver gives the replica the sums of the backbone as they arrive, so that it can upload them before the update. The update itself
// takes the last bucket. deliver does nothing unless the replica can take sums early, and the buckets cover all gradients. It may call
// reportBackwardOver several times, once the backward pass is over.
func (o *overlap) deliver(reportBackwardOver func()) error {
	receiver, ok := o.replica.(multidevice.Receiver)
	if !ok || !o.sumsAllEarly() {
		return nil
	}
	for i, part := range o.buckets[:len(o.buckets)-1] {
		// If the backward pass ends before this bucket is summed, the rest of the wait is communication, so the pass is reported as over.
		if !isClosedBefore(o.summed[i], o.backwardOver) {
			reportBackwardOver()
		}
		if !isClosedBefore(o.summed[i], o.done) { // sum has failed, or the ring reports no buckets
			return nil
		}
		if part.Lo >= o.blocks.Backbone.Hi { // the head, the proxies or the figures
			continue
		}
		// The buckets go from the last layer to the first, so all sums from part.Lo on are final.
		if err := receiver.Deliver(part.Lo); err != nil {
			return err
		}
	}
	return nil
}

// isClosedBefore waits until c or end is closed, and reports whether c is. If both are, the answer is yes.
func isClosedBefore(c, end <-chan struct{}) bool {
	select {
	case <-c:
	case <-end:
	}
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// sum sums every bucket over the workers as soon as it is complete.
func (o *overlap) sum(ctx context.Context) error {
	closeBackwardOver := sync.OnceFunc(func() { close(o.backwardOver) })
	defer closeBackwardOver()
	// There are three ways: over the fabric, in a pipeline, or one bucket after the other. A pipeline needs a ring that takes a
	// channel of buckets, and a replica whose Reduce may be called from within its own callback (NestsReduce).
	if o.fabric != nil {
		return o.sumOverFabric()
	}
	ring, pipelines := o.place.Ring.(bucketReducer)
	if pipelines && o.place.World > 1 && len(o.buckets) > 0 && engine.ReplicaHas(o.replica, engine.NestsReduce) {
		return o.sumInPipeline(ctx, ring, closeBackwardOver)
	}
	for i, part := range o.buckets {
		if err := o.await(ctx, i); err != nil {
			return err
		}
		if err := o.reduce(ctx, part, o.wire(part)); err != nil { // wire is the format in which the sums return.
			return err
		}
		close(o.summed[i])
	}
	return nil
}

// sumInPipeline gives each bucket to the ring without waiting for the earlier ones. It calls closeBackwardOver when the ring has all.
//
// The replica's Reduce lends a bucket's summands only until its callback returns, but the ring reads them later. So the callback for
// bucket i calls enqueue for bucket i+1, and the innermost call waits for the ring. Only then do all callbacks return.
func (o *overlap) sumInPipeline(ctx context.Context, ring bucketReducer, closeBackwardOver func()) error {
	queue, result := make(chan allreduce.Bucket, len(o.buckets)), make(chan error, 1)
	// o.at is the number of the step. The ring returns once the queue is closed and all its buckets are summed.
	go func() { result <- ring.AllReduceBuckets(ctx, o.at, gradientsPhase, queue) }()
	waitForRing := sync.OnceValue(func() error { return <-result })
	var enqueue func(i int) error
	enqueue = func(i int) error {
		if i == len(o.buckets) {
			close(queue)
			closeBackwardOver()
			return waitForRing()
		}
		part := o.buckets[i]
		err := o.await(ctx, i)
		if err == nil {
			err = o.replica.Reduce(part, func(own engine.Summands) error {
				// Each rank adds up an equal part of the bucket. The ring calls Summed once Sums has the results of all ranks.
				queue <- allreduce.Bucket{
					Summands: own, Sums: part.Of(o.blocks.Sums), Parts: o.place.evenParts(part.Len()), Wire: o.wire(part),
					Summed: func() { close(o.summed[i]) },
				}
				return enqueue(i + 1)
			})
		}
		if err != nil {
			o.cancel(err)
			_ = waitForRing() // the ring's error is a consequence of err
		}
		return err
	}
	return enqueue(0)
}

// await waits until all trained weights of bucket i have been announced or, for the bucket of the figures, until these are complete.
func (o *overlap) await(ctx context.Context, i int) error {
	if o.buckets[i] == o.figures() {
		select {
		case <-o.figuresReady:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	// unannounced counts only the backbone. A bucket of the head or the proxies is complete with the first announcement.
	for !o.headDone || o.unannounced[i] > 0 {
		p, open := <-o.announcements
		if !open {
			return errBackwardFailed
		}
		o.headDone = true
		o.addMissing(p, -1)
	}
	return nil
}

// addMissing adds sign, which is 1 or -1, to o.unannounced for every trained weight in the range p of the backbone. Each weight counts
// for the bucket that has it. o.trained lists the ranges of the backbone that are not frozen.
func (o *overlap) addMissing(p engine.Part, sign int) {
	for _, trainedPart := range o.trained {
		lo, hi := max(p.Lo, trainedPart.Lo), min(p.Hi, trainedPart.Hi)
		if lo >= hi {
			continue
		}
		for i, bucket := range o.buckets {
			o.unannounced[i] += sign * max(0, min(hi, bucket.Hi)-max(lo, bucket.Lo))
		}
	}
}
