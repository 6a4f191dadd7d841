package allreduce

import (
	"context"
	"fmt"
)

// ringPass runs a collective along the ring on two goroutines. The calling one receives chunks, and adds or stores them.
// The other sends this rank's own chunks, and the chunks that the receiver queues for forwarding. So a rank computes
// on one chunk while another is being sent.
//
// c describes the collective as this rank sees it. It has a hop for each segment that the rank receives. Long segments travel in
// groups of depth chunks (ringDepth): first the chunks [0, depth) of every segment go all the way, then the next ones. A chunk is given
// as a span, a range of the vector's elements. l has the connections: l.next is the successor, and l.prev the predecessor.
//
// With a queue of depth frames the ranks cannot deadlock, whatever the window and however uneven the segments. The proof follows.
// Call (group, hop, chunk) the position of a sender or a receiver.
// A sender that waits for credit waits for a successor whose receiver is at an earlier position. That receiver may
// wait for its full queue. But the oldest frame in a full queue was received at least depth chunks
// before, hence in an earlier hop or group, and the sender of that rank is at that frame's position or before.
// So positions decrease along any chain of waits, and the chain cannot be a cycle.
func ringPass(ctx context.Context, l *peerLinks, c *call) error {
	if l.cfg.World == 1 {
		return nil
	}
	queue := make(chan []byte, ringDepth(l.cfg)) // the frames to forward; their headers are written when they are sent
	return sendAndReceive(ctx,
		func(ctx context.Context) error { return sendHops(ctx, l, l.next, c, queue) },
		func(ctx context.Context) error { return receiveHops(ctx, l, l.prev, c, queue) })
}

// ringDepth is how many chunks of one segment travel together.
func ringDepth(cfg Config) int { return max(1, cfg.Window/2) }

// sendAndReceive runs send on a new goroutine and receive on the calling one. If one of them fails, it cancels the context of the
// other. It returns when both have returned, with the error that tells the most.
func sendAndReceive(ctx context.Context, send, receive func(ctx context.Context) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	sendResult := make(chan error, 1)
	go func() {
		err := send(inner)
		if err != nil {
			cancel(err)
		}
		sendResult <- err
	}()
	receiveErr := receive(inner)
	if receiveErr != nil {
		cancel(receiveErr)
	}
	sendErr := <-sendResult
	switch {
	case receiveErr == nil && sendErr == nil:
		return nil
	case ctx.Err() != nil && receiveErr != nil: // The caller has cancelled both.
		return receiveErr // says what the rank was waiting for
	case ctx.Err() != nil:
		return sendErr
	default:
		return context.Cause(inner) // the earlier of the two errors, which caused the other
	}
}

// sendHops sends the successor all of this rank's chunks of the collective c, in order: its own, and the forwarded ones from queue.
// Its own chunks are those of the segment c.ownSegment, which is noSegment if this rank only receives or forwards.
func sendHops(ctx context.Context, l *peerLinks, successor *peer, c *call, queue <-chan []byte) error {
	// The first use of a peer waits until it is reachable. Later handshakes return at once.
	if err := l.handshake(ctx, successor); err != nil {
		return err
	}
	for g := range c.numGroups() {
		if c.ownSegment != noSegment {
			for _, chunk := range c.chunksOfGroup(c.ownSegment, g) {
				if err := l.sendOwn(ctx, successor, c, chunk); err != nil { // This encodes the rank's own elements, and waits for credit.
					return err
				}
			}
		}
		for range c.forwardedChunks(g) {
			select {
			case frame := <-queue:
				// This waits for credit, and writes the header. The 0 says that the payload needs no flags for its encoding.
				if err := l.sendChunk(ctx, successor, c, frame, 0); err != nil {
					return err
				}
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// forwardedChunks is the number of chunks of group g that a rank passes on.
func (c *call) forwardedChunks(g int) int {
	n := 0
	for _, h := range c.hops {
		if h.forward {
			n += len(c.chunksOfGroup(h.segment, g))
		}
	}
	return n
}

// receiveHops receives every segment of c.hops from the predecessor. A hop names an incoming segment, and says whether it is forwarded.
func receiveHops(ctx context.Context, l *peerLinks, predecessor *peer, c *call, queue chan<- []byte) error {
	if err := l.handshake(ctx, predecessor); err != nil {
		return err
	}
	// With c.timesFirstWait, the wait for the first chunk counts in Stats.Late, since it shows how much later the predecessor has
	// entered the collective. The waits for later chunks never do.
	countsAsLate := c.timesFirstWait
	for g := range c.numGroups() {
		for _, h := range c.hops {
			for _, chunk := range c.chunksOfGroup(h.segment, g) {
				received, err := l.receiveChunk(ctx, predecessor, c, chunk.len(), countsAsLate)
				if err != nil {
					return fmt.Errorf("receive from rank %d: %w", predecessor.rank, err)
				}
				countsAsLate = false
				if err := consumeChunk(ctx, l, predecessor, c, chunk, received, h.forward, queue); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// consumeChunk stores or sums the elements x, which the message m from p has. With forward, it queues the result for the successor. It
// takes over m's frame, and grants p credit for it.
func consumeChunk(ctx context.Context, l *peerLinks, p *peer, c *call, x span, m message, forward bool, queue chan<- []byte) error {
	// A collective either copies floats into c.values, or sums integers, of which c.summands has this rank's.
	copiesFloats := c.summands == nil
	if copiesFloats {
		c.wire.unpack(c.values[x.lo:x.hi], m.frame[headerBytes:])
	}
	if !forward {
		// The segment ends at this rank, which completes the sums, recycles the frame and grants credit for it.
		if !copiesFloats {
			// sumChunk decodes the other ranks' sums, and Finish adds this rank's summands and keeps the result.
			if err := c.sumChunk(x, c.summands.Finish, m); err != nil {
				return err
			}
		}
		return l.release(ctx, p, c, m)
	}
	// The segment travels on: floats as they came, and sums in a new frame.
	var frame []byte
	if copiesFloats {
		frame = forwardable(l, m.frame)
	} else {
		var err error
		if frame, err = addOwn(l, c, x, m); err != nil {
			return err
		}
		l.recycle(p, m.frame)
	}
	if err := l.grantCredit(ctx, p, c); err != nil {
		return err
	}
	select {
	case queue <- frame:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// addOwn adds this rank's summands in the range x to the integers of a message, and returns a frame of the sums for the successor.
// The sums are plain int64 if the frame lies in memory shared with the successor, and packed (packed.go) otherwise.
func addOwn(l *peerLinks, c *call, x span, m message) ([]byte, error) {
	// lend returns memory that is shared with the successor, or nil if there is none. l.direct may be nil.
	out := l.direct.lend(l.next.rank, headerBytes+integerBytes*x.len())
	filled := headerBytes // bytes of out, whose header sendChunk writes
	packed := out == nil
	if packed {
		out = l.pool.take(headerBytes + c.payloadBytes(x.len()))
	}
	// sumChunk decodes the message a part at a time. lo is the index of the part's first element in the vector.
	err := c.sumChunk(x, func(part []int64, lo int) error {
		err := c.summands.Add(part, lo)
		if packed {
			filled += packIntegers(out[filled:], part)
		} else {
			filled += integerBytes * copy(integers(out[filled:]), part)
		}
		return err
	}, m)
	return out[:filled], err
}

// forwardable returns a received frame in a buffer that can be sent to the successor. The argument must not be used again. It copies
// the frame if there is memory shared with the successor, or if the frame lies in memory shared with the predecessor, which has to be
// returned.
func forwardable(l *peerLinks, frame []byte) []byte {
	out := l.direct.lend(l.next.rank, len(frame))
	if out == nil {
		if !l.direct.holds(l.prev.rank, frame) {
			return frame
		}
		out = make([]byte, len(frame))
	}
	copy(out, frame)
	l.recycle(l.prev, frame)
	return out
}
