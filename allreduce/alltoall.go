package allreduce

import (
	"context"
	"fmt"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// Ranks that are all on separate machines do not pass long vectors around the ring: every rank sends each other rank what it
// needs, concurrently and in chunks. No transfer waits for a third rank, so the ranks cannot deadlock. This has three advantages
// over the ring. A sum takes one hop. Partial sums, which may need more bytes than their summands, are never sent. The work for
// each peer can run on its own core.
//
// In these functions, c is the collective as this rank sees it (call.go): it has either summands to add or values to copy. Chunk k of a
// segment holds the elements x, a range of the whole vector. The pipelined all-reduce (pipeline.go) is made of the same functions.
// c.chunks(segment) counts a segment's chunks, and is 1 for an empty segment. c.chunkAt returns x, and whether there is such a chunk.
//
// l has this rank's connections to all others, and l.peerAt(n) is the rank n places after this one. l.handshake waits until a peer is
// reachable, and repeats its result on later calls. A received frame must be recycled, which frees its buffer, and credit must be
// granted for it, which lets the peer send more. l.release does both.

// useAllToAll reports whether collectives of more than one frame use these algorithms instead of the ring. Apart says that no
// two ranks share a machine, and smallWorld is 64 ranks.
func useAllToAll(cfg Config) bool { return cfg.Apart && cfg.World <= smallWorld }

// allToAllReduceScatter sends every segment to the rank that owns it, and sums the other ranks' summands of this rank's segment.
// Segment i belongs to rank i. The summands are the integers of c.summands (see Integers), whose method Finish gets the sums.
func allToAllReduceScatter(ctx context.Context, l *peerLinks, c *call) error {
	// All ranks send to each rank at once, so each pair gets only a share of the flow-control window: l.pairWindow chunks.
	c.window = l.pairWindow
	tasks := newTasks(ctx) // These goroutines share a context, which the first error ends.
	// Unlike the pipeline, this collective need not learn when a chunk is sent or summed, hence the nil and the empty function.
	tasks.start(func(ctx context.Context) error { return sendSummands(ctx, l, c, nil) })
	tasks.start(func(ctx context.Context) error {
		return receiveSummands(ctx, l, c, tasks, func(int, span) {})
	})
	return tasks.wait()
}

// sendSummands sends every other rank this rank's summands of that rank's segment. If sentSignals is not nil, it has a channel
// for each rank, which gets a value for each chunk that has been sent. The pipeline needs that, since the returning sums may overwrite
// the summands.
func sendSummands(ctx context.Context, l *peerLinks, c *call, sentSignals []chan struct{}) error {
	return forEachPeer(ctx, l, func(ctx context.Context, to *peer) error {
		return sendSegment(ctx, l, to, c, int(to.rank), func() {
			if sentSignals != nil {
				sentSignals[to.rank] <- struct{}{}
			}
		})
	})
}

// receiveSummands receives the integers of this rank's segment from all other ranks. Each chunk is summed in a separate task,
// which then calls onSummed with the chunk's index and range of elements. The sums are complete only after tasks.wait.
func receiveSummands(ctx context.Context, l *peerLinks, c *call, tasks *tasks, onSummed func(k int, x span)) error {
	chunks := c.numChunks(int(l.cfg.Rank))
	coresPerChunk := processors.Cores() / chunks // The chunks are summed concurrently. This may be 0, which counts as 1.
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
		// compute waits for a free core and starts the sum there, so that this loop can receive the next chunk meanwhile.
		err = tasks.compute(func() error {
			if err := c.sumAndFinishChunk(x, messages, coresPerChunk); err != nil {
				return err
			}
			for i, m := range messages {
				l.recycle(l.peerAt(i+1), m.frame)
			}
			onSummed(k, x)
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
	c.window = l.pairWindow // as in allToAllReduceScatter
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
	return sendAndReceive(ctx, send, receive) // The two run concurrently.
}

// receiveSegments receives the floats of every other rank's segment. If sentSignals is not nil, a chunk overwrites its elements only
// once sendSummands has sent them. The floats go into c.values.
func receiveSegments(ctx context.Context, l *peerLinks, c *call, sentSignals []chan struct{}) error {
	return forEachPeer(ctx, l, func(ctx context.Context, from *peer) error {
		for k := range c.numChunks(int(from.rank)) {
			x, _ := c.chunkAt(int(from.rank), k)
			m, err := receiveChunkAt(ctx, l, from, c, x, k)
			if err == nil && sentSignals != nil {
				err = await(ctx, sentSignals[from.rank])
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

// sendSegment sends a segment to a rank, and calls onSent after each chunk.
func sendSegment(ctx context.Context, l *peerLinks, to *peer, c *call, segment int, onSent func()) error {
	if err := l.handshake(ctx, to); err != nil {
		return err
	}
	// floats is not nil if the elements are stored as float32, and can be sent as they are. Some summands are, and the receiver then
	// converts them to integers. Only other summands have to be packed.
	floats, _ := c.bytesInPlace(c.segments[segment])
	sendsIntegers := c.summands != nil && floats == nil
	if sendsIntegers && l.direct.linked(to.rank) {
		return packAndSend(ctx, l, to, c, segment, onSent)
	}
	for k := range c.numChunks(segment) {
		x, _ := c.chunkAt(segment, k)
		// This encodes this rank's elements x as one chunk, and sends it once the peer has given credit.
		if err := l.sendOwn(ctx, to, c, x); err != nil {
			return err
		}
		onSent()
	}
	return nil
}

// maxPackers is how many chunks for one peer are packed at a time.
const maxPackers = 8

// packAndSend sends a segment of integers through a link, the TCP connections to a rank on another machine. To pack integers is to
// store them in fewer bytes (packed.go). Later chunks are packed on other cores meanwhile, because one core packs less than a fast
// network carries.
func packAndSend(ctx context.Context, l *peerLinks, to *peer, c *call, segment int, onSent func()) error {
	packers := max(1, min(maxPackers, processors.Cores()/(l.cfg.World-1)))
	pack := func(k int) ([]byte, error) {
		x, _ := c.chunkAt(segment, k)
		frame := l.pool.take(headerBytes + c.payloadBytes(x.len())) // The header is filled in when the frame is sent.
		packedBytes, _, err := c.writePayload(frame[headerBytes:], x, asPacked)
		return frame[:headerBytes+packedBytes], err
	}
	// inOrder runs up to packers calls of pack at a time, and hands over their frames in order. The 0 says that a frame has no flags
	// for its encoding, as is right for packed integers.
	return inOrder(c.numChunks(segment), packers, pack, func(frame []byte) error {
		if err := l.sendChunk(ctx, to, c, frame, 0); err != nil {
			return err
		}
		onSent()
		return nil
	})
}

// receiveChunkAt receives chunk k of a segment, which holds the elements x, from a rank.
func receiveChunkAt(ctx context.Context, l *peerLinks, from *peer, c *call, x span, k int) (message, error) {
	err := l.handshake(ctx, from)
	var m message
	if err == nil {
		// Stats.Late measures how late a peer enters a collective. Only the wait for the first chunk of l.prev, the rank before this
		// one, counts in it, and only if peers send that chunk at once (c.timesFirstWait).
		countsAsLate := c.timesFirstWait && k == 0 && from == l.prev
		m, err = l.receiveChunk(ctx, from, c, x.len(), countsAsLate)
	}
	if err != nil {
		return m, fmt.Errorf("receive from rank %d: %w", from.rank, err)
	}
	return m, nil
}

// minSummandsPerCore is the fewest summands that are worth a goroutine, which has to wake up and fetch them from another core's cache.
// scratchInts is the number of integers that are unpacked at a time.
const minSummandsPerCore = 96 * scratchInts

// sumAndFinishChunk sums the elements x over all messages and passes the sums to c.summands.Finish. The sums lack this rank's own
// summands. It uses at most max(1, cores) goroutines, which call Finish concurrently for different elements.
func (c *call) sumAndFinishChunk(x span, messages []message, cores int) error {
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
