package allreduce

import (
	"context"
	"sync"

	"github.com/metrixml/metrix/run"
)

// Bucket is a part of a vector that is summed as a whole. Its first four fields are the arguments of AllReduce.
type Bucket struct {
	Summands Integers  // Summands are this rank's integers. Their Finish must write to Sums.
	Sums     []float32 // Sums receives the result.
	Parts    []int     // Parts has the length of the segment that each rank sums.
	Wire     Wire      // Wire is the format in which the sums travel.

	// Summed, if not nil, is called as soon as Sums has the sums of all ranks. It must not block, and may run on any goroutine.
	Summed func()
}

func (b Bucket) reportSummed() {
	if b.Summed != nil {
		b.Summed()
	}
}

// AllReduceBuckets runs AllReduce on each bucket as it arrives, until the channel is closed. All ranks must pass the same buckets in
// the same order. The buckets' memory is in use until the call returns. After an error it receives no more buckets, so the channel
// should have room for all of them.
//
// Ranks on separate machines (Config.Apart) pipeline the buckets. A bucket goes through four stages. The stages run concurrently,
// and each handles one bucket after the other:
//
//	send summands   ==== main stream ====>  receive summands; sum each chunk on a core of its own
//	receive sums    <== returned stream ==  send each chunk as soon as it is summed
//
// So the link carries the sums of one bucket beside the summands of the next, and is never idle while a bucket is waiting.
// A stage waits only for an earlier stage of the same chunk, for its own work on an earlier chunk, and for credit of its own stream.
// Hence the ranks cannot deadlock.
func (r *Ring) AllReduceBuckets(ctx context.Context, step run.Step, phase string, buckets <-chan Bucket) error {
	if !r.pipelines() {
		return eachBucket(ctx, buckets, func(b Bucket) error {
			err := r.AllReduce(ctx, step, phase, b.Summands, b.Sums, b.Parts, b.Wire)
			if err == nil {
				b.reportSummed()
			}
			return err
		})
	}
	// A call describes one collective: its segments, its chunks and its format. This one only wraps the buckets, each of which has calls of
	// its own. do refuses a second collective meanwhile, and ends the ring after an error.
	c := r.newCall(opAllReduce, step, phase, integerBytes)
	c.wrapsBuckets = true
	return r.do(ctx, c, func(ctx context.Context, l *peerLinks, _ *call) error {
		p := &pipeline{tasks: newTasks(ctx)}
		// fail records an error, unless it is nil, and stops the tasks. wait returns the first error once they all have ended.
		p.fail(eachBucket(p.ctx, buckets, func(b Bucket) error { return p.add(r.newFlight(step, phase, b), b.reportSummed) }))
		return p.wait()
	})
}

// pipelines reports whether buckets overlap, which they do with the all-to-all algorithms.
func (r *Ring) pipelines() bool { return r.cfg.World > 1 && useAllToAll(r.cfg) }

// eachBucket calls do for the buckets of a channel, until that is closed.
func eachBucket(ctx context.Context, buckets <-chan Bucket, do func(Bucket) error) error {
	for {
		select {
		case b, open := <-buckets:
			if !open {
				return nil
			}
			if err := do(b); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

const (
	stages = 4 // the number of stages of a bucket
	// mostFlights bounds the buckets in a pipeline: one whose sums return, one whose summands leave, and one that is ready to follow.
	mostFlights = 3
)

// pipeline is the buckets that AllReduceBuckets has started.
type pipeline struct {
	*tasks                           // the goroutines of all stages; provides ctx, start, fail and wait
	stageDone  [stages]chan struct{} // closed when the latest bucket is through a stage
	bucketDone []chan struct{}       // a channel for each bucket, closed when the bucket is through all stages
}

// add starts the stages of a bucket, each of which first waits for that of the bucket before. It calls summed after the last
// stage, on another goroutine. It blocks while mostFlights buckets are in the pipeline.
func (p *pipeline) add(f *flight, summed func()) error {
	if f.summands.argsErr != nil {
		return f.summands.argsErr
	}
	if len(p.bucketDone) >= mostFlights {
		if err := await(p.ctx, p.bucketDone[len(p.bucketDone)-mostFlights]); err != nil {
			return err
		}
	}
	// begin counts the bucket as in progress and reports whether it is the only one. Only then does the wait for its first chunk
	// count in Stats.Late: behind another bucket, a wait says nothing about the peer.
	f.summands.timesFirstWait = f.begin()
	previous := p.stageDone
	for i, stage := range f.stages(p.tasks) {
		p.stageDone[i] = p.startStage(stage, previous[i])
	}
	stageDone := p.stageDone
	bucketDone := make(chan struct{})
	p.bucketDone = append(p.bucketDone, bucketDone)
	p.start(func(ctx context.Context) error {
		defer f.end()
		for _, done := range stageDone {
			if err := await(ctx, done); err != nil {
				return err
			}
		}
		// The sums have been sent to all peers, so their buffers return to the pool.
		for _, chunk := range f.own {
			f.pool.keep(chunk.packed)
		}
		summed()
		close(bucketDone)
		return nil
	})
	return nil
}

// startStage runs a stage of a bucket once previous is closed, or at once if that is nil. The result is closed when the stage has succeeded.
func (p *pipeline) startStage(stage func(context.Context) error, previous chan struct{}) chan struct{} {
	done := make(chan struct{})
	p.start(func(ctx context.Context) error {
		if previous != nil {
			if err := await(ctx, previous); err != nil {
				return err
			}
		}
		if err := stage(ctx); err != nil {
			return err
		}
		close(done)
		return nil
	})
	return done
}

// flight is a bucket in a pipeline.
type flight struct {
	*peerLinks                     // the ring's connections; provides cfg, pool, direct, begin, end and the methods that send
	summands, sums *call           // the reduce-scatter and the all-gather, which have the same chunks
	own            []summedChunk   // the summed chunks of this rank's segment
	sent           []chan struct{} // for each rank, a value for each chunk of summands that has been sent to it, and may now be overwritten by its sums
}

// summedChunk is a chunk of sums that goes to all peers.
type summedChunk struct {
	ready  chan struct{} // closed when the chunk is summed and packed
	packed []byte        // nil if the wire is Float32
}

// newFlight prepares the two calls of a bucket. If the bucket's arguments are wrong, summands.argsErr says why.
func (r *Ring) newFlight(step run.Step, phase string, b Bucket) *flight {
	// The arguments after the size of an element are hashed into the frames, so that ranks which disagree on them get an error.
	summandsCall := r.newCall(opAllReduce, step, phase, integerBytes, b.Wire, b.Parts, r.cfg.Apart)
	summandsCall.window = r.links.pairWindow // the smaller window, since all ranks send to each peer at once
	summandsCall.setSegments(b.Parts, r.cfg.World, len(b.Sums))
	// The call for the returning sums is a copy, taken before the summands are set, so it has the same chunks but carries floats.
	sumsCall := *summandsCall
	sumsCall.values, sumsCall.wire, sumsCall.elementBytes = b.Sums, b.Wire, b.Wire.size()
	sumsCall.stream = formReturned     // The sums have their own stream with its own credits, so they never wait behind summands.
	sumsCall.checksums = new(sync.Map) // All peers get the same chunks, so each checksum is computed once.
	summandsCall.setSummands(b.Summands)
	f := &flight{peerLinks: r.links, summands: summandsCall, sums: &sumsCall}
	if summandsCall.argsErr != nil {
		return f
	}
	f.own = make([]summedChunk, summandsCall.numChunks(int(r.cfg.Rank)))
	for k := range f.own {
		f.own[k].ready = make(chan struct{})
	}
	// Each channel has room for all chunks of its rank's segment, so that sending summands never blocks on it.
	for rank := range r.cfg.World {
		f.sent = append(f.sent, make(chan struct{}, summandsCall.numChunks(rank)))
	}
	return f
}

// stages returns the four stages of the bucket: send summands, receive and sum them, send sums, receive sums.
func (f *flight) stages(t *tasks) [stages]func(context.Context) error {
	return [...]func(context.Context) error{
		func(ctx context.Context) error { return sendSummands(ctx, f.peerLinks, f.summands, f.sent) },
		func(ctx context.Context) error { return receiveSummands(ctx, f.peerLinks, f.summands, t, f.pack) },
		func(ctx context.Context) error { return forEachPeer(ctx, f.peerLinks, f.sendSums) },
		func(ctx context.Context) error { return receiveSegments(ctx, f.peerLinks, f.sums, f.sent) },
	}
}

// pack encodes chunk k of this rank's sums, the elements x. It does so once for all peers, while the chunk is still in the cache.
// receiveSummands calls it when the chunk is summed.
func (f *flight) pack(k int, x span) {
	c, chunk := f.sums, &f.own[k]
	if c.wire != Float32 {
		chunk.packed = f.pool.take(f.pool.size)[:c.elementBytes*x.len()]
		// This rank's own sums are rounded too, so that all ranks have the same bits.
		c.wire.packAndRound(chunk.packed, c.values[x.lo:x.hi])
	}
	close(chunk.ready)
}

// sendSums sends the chunks of this rank's sums to a peer as they become ready.
func (f *flight) sendSums(ctx context.Context, to *peer) error {
	c := f.sums
	for k := range f.own {
		if err := await(ctx, f.own[k].ready); err != nil {
			return err
		}
		x, _ := c.chunkAt(int(f.cfg.Rank), k)
		if err := f.sendPacked(ctx, to, x, f.own[k].packed); err != nil {
			return err
		}
	}
	return nil
}

// sendPacked sends the sums x to a peer. packed has their encoding, or is nil if they are sent as float32.
func (f *flight) sendPacked(ctx context.Context, to *peer, x span, packed []byte) error {
	// Only a TCP link can send the shared encoding without a copy. On other paths sendOwn encodes the sums itself.
	if packed == nil || !f.direct.linked(to.rank) {
		return f.sendOwn(ctx, to, f.sums, x)
	}
	if err := f.awaitCredit(ctx, to, f.sums); err != nil {
		return err
	}
	return f.sendBody(ctx, to, f.sums, x, packed, 0) // The 0 sets no further flags in the frame.
}
