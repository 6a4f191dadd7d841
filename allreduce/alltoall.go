package allreduce

import (
	"context"
	"fmt"
	"runtime"
	"sync"
)

// Ranks that are all on separate machines do not pass long vectors around the ring: every rank sends each other rank what it
// needs, concurrently and in chunks. No transfer waits for a third rank, so the ranks cannot deadlock. This has three advantages
// over the ring. A sum takes one hop. Partial sums, which may need more bytes than their summands, are never sent. The work for
// each peer can run on its own core.
//
// In these functions, c is the collective as this rank sees it (call.go): it has either summands to add or values to copy. Chunk k of a
// segment holds the elements x, a range of the whole vector. The pipelined all-reduce (pipeline.go) is made of the same functions.

// useAllToAll reports whether collectives of more than one frame use these algorithms instead of the ring.
func useAllToAll(cfg Config) bool { return cfg.Apart && cfg.World <= smallWorld }

// allToAllReduceScatter sends every segment to the rank that owns it, and sums the other ranks' summands of this rank's segment.
// Segment i belongs to rank i. The summands are the integers of c.summands (see Integers).
func allToAllReduceScatter(ctx context.Context, l *peerLinks, c *call) error {
	// All ranks send to each rank at once, so each pair gets only a share of the flow-control window: l.pairWindow chunks.
	c.window = l.pairWindow
	tasks := newTasks(ctx)
	tasks.start(func(ctx context.Context) error { return sendSummands(ctx, l, c, nil) })
	tasks.start(func(ctx context.Context) error {
		return receiveSummands(ctx, l, c, tasks, func(int, span) {})
	})
	return tasks.wait()
}

// sendSummands sends every other rank this rank's summands of that rank's segment. If sent is not nil, it has a channel for each
// rank, which gets a value for each chunk that has been sent. The pipeline needs that, since the returning sums may overwrite the summands.
func sendSummands(ctx context.Context, l *peerLinks, c *call, sent []chan struct{}) error {
	return forEachPeer(ctx, l, func(ctx context.Context, to *peer) error {
		return sendSegment(ctx, l, to, c, int(to.rank), func() {
			if sent != nil {
				sent[to.rank] <- struct{}{}
			}
		})
	})
}

// receiveSummands receives the integers of this rank's segment from all other ranks. Each chunk is summed in a separate task,
// which then calls summed with the chunk's index and range of elements.
func receiveSummands(ctx context.Context, l *peerLinks, c *call, tasks *tasks, summed func(k int, x span)) error {
	chunks := c.chunks(int(l.cfg.Rank))
	cores := runtime.GOMAXPROCS(0) / chunks // cores for each chunk, since the chunks are summed concurrently
	for k := range chunks {
		x, _ := c.chunkAt(int(l.cfg.Rank), k)
		messages := make([]message, l.cfg.World-1) // messages[i] is from the peer i+1 ranks after this one
		err := parallel(ctx, len(messages), func(ctx context.Context, i int) (err error) {
			from := l.peerAt(i + 1)
			messages[i], err = receiveChunkAt(ctx, l, from, c, x, k)
			if err != nil {
				return err
			}
			return l.grantCredit(ctx, from, c) // The peer may send on, although the frame is recycled only after the sum.
		})
		if err != nil {
			return err
		}
		err = tasks.compute(func() error {
			if err := c.finish(x, messages, cores); err != nil {
				return err
			}
			for i, m := range messages {
				l.recycle(l.peerAt(i+1), m.frame)
			}
			summed(k, x)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// allToAllGather sends this rank's segment to all others and receives theirs.
func allToAllGather(ctx context.Context, l *peerLinks, c *call) error {
	c.window = l.pairWindow
	own := c.segments[l.cfg.Rank]
	c.wire.round(c.values[own.lo:own.hi]) // This rank must keep the same values as the others receive in the wire format.
	c.roundsOwn = false                   // The segment is rounded already. Rounding while sending would write to it while several goroutines read it.
	// Every peer gets the same chunks, so their checksums are cached.
	c.checksums = new(sync.Map)
	send := func(ctx context.Context) error {
		return forEachPeer(ctx, l, func(ctx context.Context, to *peer) error {
			return sendSegment(ctx, l, to, c, int(l.cfg.Rank), func() {})
		})
	}
	receive := func(ctx context.Context) error { return receiveSegments(ctx, l, c, nil) }
	return both(ctx, send, receive)
}

// receiveSegments receives the floats of every other rank's segment. If sent is not nil, a chunk overwrites its elements only once
// sendSummands has sent them.
func receiveSegments(ctx context.Context, l *peerLinks, c *call, sent []chan struct{}) error {
	return forEachPeer(ctx, l, func(ctx context.Context, from *peer) error {
		for k := range c.chunks(int(from.rank)) {
			x, _ := c.chunkAt(int(from.rank), k)
			m, err := receiveChunkAt(ctx, l, from, c, x, k)
			if err == nil && sent != nil {
				err = await(ctx, sent[from.rank])
			}
			if err != nil {
				return err
			}
			c.wire.unpack(c.values[x.lo:x.hi], m.frame[headerBytes:])
			if err := l.release(ctx, from, c, m); err != nil {
				return err
			}
		}
		return nil
	})
}

// forEachPeer calls do for all other ranks concurrently.
func forEachPeer(ctx context.Context, l *peerLinks, do func(context.Context, *peer) error) error {
	return parallel(ctx, l.cfg.World-1, func(ctx context.Context, i int) error { return do(ctx, l.peerAt(i+1)) })
}

// sendSegment sends a segment to a rank, and calls sent after each chunk.
func sendSegment(ctx context.Context, l *peerLinks, to *peer, c *call, segment int, sent func()) error {
	if err := l.handshake(ctx, to); err != nil {
		return err
	}
	// floats is not nil if the elements are stored as float32 and can be sent as such, which is also true of some summands.
	floats, _ := c.inPlace(c.segments[segment])
	sendsIntegers := c.summands != nil && floats == nil
	if sendsIntegers && l.direct.linked(to.rank) {
		return packAndSend(ctx, l, to, c, segment, sent)
	}
	for k := range c.chunks(segment) {
		x, _ := c.chunkAt(segment, k)
		if err := l.sendOwn(ctx, to, c, x); err != nil {
			return err
		}
		sent()
	}
	return nil
}

// maxPackers is how many chunks for one peer are packed at a time.
const maxPackers = 8

// packAndSend sends a segment of integers through a link, the TCP connections to a rank on another machine. Later chunks are packed
// (packed.go) on other cores meanwhile, because one core packs less than a fast network carries.
func packAndSend(ctx context.Context, l *peerLinks, to *peer, c *call, segment int, sent func()) error {
	packers := max(1, min(maxPackers, runtime.GOMAXPROCS(0)/(l.cfg.World-1)))
	pack := func(k int) ([]byte, error) {
		x, _ := c.chunkAt(segment, k)
		frame := l.pool.take(headerBytes + c.payloadBytes(x.len()))
		n, _, err := c.load(frame[headerBytes:], x, asPacked)
		return frame[:headerBytes+n], err
	}
	return inOrder(c.chunks(segment), packers, pack, func(frame []byte) error {
		if err := l.sendChunk(ctx, to, c, frame, 0); err != nil {
			return err
		}
		sent()
		return nil
	})
}

// receiveChunkAt receives chunk k of a segment, which holds the elements x, from a rank.
func receiveChunkAt(ctx context.Context, l *peerLinks, from *peer, c *call, x span, k int) (message, error) {
	err := l.handshake(ctx, from)
	var m message
	if err == nil {
		// Only the wait for the predecessor's first chunk counts in Stats.Late.
		timesWait := c.timesFirstWait && k == 0 && from == l.prev
		m, err = l.receiveChunk(ctx, from, c, x.len(), timesWait)
	}
	if err != nil {
		return m, fmt.Errorf("receive from rank %d: %w", from.rank, err)
	}
	return m, nil
}

// minSummandsPerCore is the fewest summands that are worth a goroutine, which has to wake up and fetch them from another core's cache.
const minSummandsPerCore = 96 * scratchInts

// finish sums the elements x over all messages and passes the sums to c.summands.Finish. It uses at most max(1, cores) goroutines.
func (c *call) finish(x span, messages []message, cores int) error {
	parts := max(1, min(cores, x.len()*len(messages)/minSummandsPerCore))
	// The parts begin at multiples of scratchInts, since packed integers can only be skipped in whole blocks.
	partStart := func(i int) int {
		evenOffset := x.len() * i / parts
		return x.lo + evenOffset/scratchInts*scratchInts
	}
	return parallel(context.Background(), parts, func(_ context.Context, i int) error {
		part := span{partStart(i), partStart(i + 1)}
		if i == parts-1 {
			part.hi = x.hi
		}
		return c.sumRange(part, x, c.summands.Finish, messages)
	})
}
