package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Chunks are the data frames between two ranks. They have sequence numbers, and credits limit how many are in flight
// ("Flow control" in the package comment).
//
// In this file, l is one rank's links to all its peers, p is one peer, and c is the collective in progress. A stream holds the
// counters between this rank and p. Its sent and received count all chunks, and are the sequence numbers. For flow control, the
// sender counts creditedSent. The receiver counts consumed, and reports it in a credit frame, which sets the sender's acked.
// A form is the flags in a header that tell the stream, and how the payload is encoded and carried.

// sendOwn encodes this rank's elements in the range x and sends them to p as one chunk. It takes the path with the fewest copies.
func (l *peerLinks) sendOwn(ctx context.Context, p *peer, c *call, x span) error {
	if err := l.awaitCredit(ctx, p, c); err != nil { // with credit, there is room in shared memory
		return err
	}
	// Elements that are stored in their wire format go out in place, if there is a TCP link to p.
	if body, form := c.bytesInPlace(x); body != nil && l.direct.linked(p.rank) {
		return l.sendBody(ctx, p, c, x, body, form)
	}
	// Otherwise they are written into memory shared with p, where integers stay plain int64.
	frame := l.direct.lend(p.rank, headerBytes+c.elementBytes*x.len())
	layout := asInt64
	if frame == nil { // Without shared memory, they go into a buffer of the pool, where integers are packed.
		layout = asPacked
		frame = l.pool.take(headerBytes + c.payloadBytes(x.len()))
	}
	n, form, err := c.writePayload(frame[headerBytes:], x, layout)
	if err != nil {
		return err
	}
	return l.sendChunk(ctx, p, c, frame[:headerBytes+n], form)
}

// sendBody sends body, the encoded elements x, through the TCP link to p. The caller must have credit, and keeps body.
func (l *peerLinks) sendBody(ctx context.Context, p *peer, c *call, x span, body []byte, f form) error {
	h := header{Form: f | formEncrypted}
	if !l.direct.encrypted(p.rank) {
		h = header{Form: f, Sum: c.checksumOf(x, body)}
	}
	return l.sendData(ctx, p, c, make([]byte, headerBytes), body, h)
}

// sendChunk waits for credit, completes the frame and sends it to p. f has the flags that describe the payload's encoding.
// The payload gets a checksum unless it lies in shared memory or goes through an encrypted link.
func (l *peerLinks) sendChunk(ctx context.Context, p *peer, c *call, frame []byte, f form) error {
	if err := l.awaitCredit(ctx, p, c); err != nil {
		return err
	}
	if l.direct.holds(p.rank, frame) { // The frame lies in shared memory.
		return l.sendData(ctx, p, c, frame, nil, header{Form: f | formShared})
	}
	if l.direct.encrypted(p.rank) {
		return l.sendData(ctx, p, c, frame, nil, header{Form: f | formEncrypted})
	}
	return l.sendData(ctx, p, c, frame, nil, header{Form: f, Sum: checksum(frame[headerBytes:])})
}

// sendData sends a chunk for which there is credit, followed by body if that is not nil. h has its form and its checksum.
func (l *peerLinks) sendData(ctx context.Context, p *peer, c *call, frame, body []byte, h header) error {
	s := p.stream(c.stream)
	h.Form |= c.stream
	h.Kind = kindData
	h.Op, h.Step, h.Collective = c.op, c.step, c.id
	h.Sequence = s.sent
	if err := l.send(ctx, p, frame, body, h); err != nil {
		return err
	}
	s.sent++
	if !c.creditFree {
		s.creditedSent++
	}
	return nil
}

// awaitCredit waits until the window has room for one more chunk to p. A call that is exempt from flow control never waits.
func (l *peerLinks) awaitCredit(ctx context.Context, p *peer, c *call) error {
	s := p.stream(c.stream)
	for !c.creditFree && s.creditedSent-s.acked >= uint64(c.window) {
		m, err := l.receive(ctx, p, s.credits)
		if err != nil {
			return fmt.Errorf("wait for credit of rank %d: %w", p.rank, err)
		}
		if m.Sequence <= s.acked || m.Sequence > s.creditedSent {
			return fmt.Errorf("rank %d says it has consumed %d chunks after it said %d, of %d sent", p.rank, m.Sequence, s.acked, s.creditedSent)
		}
		s.acked = m.Sequence
	}
	return nil
}

// receiveChunk waits for the next chunk from p and checks that it is the one that c expects, with n elements, so that no
// other frame reaches the result. timesWait makes the wait count in Stats.Late. It is set if p sends this chunk as soon
// as it enters the collective, so that the wait measures how late p is.
func (l *peerLinks) receiveChunk(ctx context.Context, p *peer, c *call, n int, timesWait bool) (message, error) {
	s := p.stream(c.stream)
	// During the wait for the first chunk of c on the stream, the mark s.awaited tells Ring.Awaits which rank the collective is
	// waiting for. The mark stays set if the wait fails. Recursive doubling marks only the peer of its first round.
	isFirstChunk := s.lastCall != c
	isLaterRound := c.creditFree && !timesWait // Only recursive doubling is free of credits, and it times only its first round.
	marksPeer := isFirstChunk && !isLaterRound
	start := time.Now()
	if marksPeer {
		s.awaited.Store(true)
	}
	m, err := l.receive(ctx, p, s.data)
	if marksPeer && err == nil {
		s.lastCall = c
		s.awaited.Store(false)
	}
	if timesWait {
		l.recordWait(ctx, c, p.rank, start)
	}
	switch {
	case err != nil:
		return message{}, err
	case m.Sequence != s.received:
		return message{}, fmt.Errorf("got frame %d, expected frame %d: frames were lost, repeated or reordered", m.Sequence, s.received)
	case m.Step != c.step || m.Op != c.op:
		return message{}, fmt.Errorf("it is in %v of step %d: the workers do not run the same collectives", m.Op, m.Step)
	case m.Collective != c.id:
		return message{}, errors.New("it runs this collective with another phase, root, wire or lengths")
	case !c.hasValidLength(m, n):
		return message{}, fmt.Errorf("got a chunk of %d bytes, expected %d elements", len(m.frame)-headerBytes, n)
	}
	s.received++
	if !c.creditFree {
		s.consumed++
	}
	return m, nil
}

// grantCredit reports to p how many of its chunks have been consumed, once grantEvery of them are unreported. No window is
// smaller than grantEvery, so p always gets credit eventually.
func (l *peerLinks) grantCredit(ctx context.Context, p *peer, c *call) error {
	s := p.stream(c.stream)
	if s.consumed-s.reported < l.grantEvery {
		return nil
	}
	if err := l.send(ctx, p, make([]byte, headerBytes), nil, header{Kind: kindCredit, Form: c.stream, Sequence: s.consumed}); err != nil {
		return fmt.Errorf("grant credit: %w", err)
	}
	s.reported = s.consumed
	return nil
}

// recycle returns the buffer of a frame from p to shared memory or to the pool.
func (l *peerLinks) recycle(p *peer, b []byte) {
	if !l.direct.giveBack(p.rank, b) {
		l.pool.keep(b)
	}
}

// release recycles a consumed chunk and grants credit for it.
func (l *peerLinks) release(ctx context.Context, from *peer, c *call, m message) error {
	l.recycle(from, m.frame)
	return l.grantCredit(ctx, from, c)
}
