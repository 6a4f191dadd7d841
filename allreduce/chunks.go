package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Chunks are the data frames between two ranks. They have sequence numbers, and credits limit how many are in flight
// ("Flow control" in the package comment).

// sendOwn encodes this rank's elements x and sends them to p as one chunk. It takes the path with the fewest copies. Elements that
// are stored in their wire format go out in place if there is a TCP link to p. Otherwise they are written into memory shared with
// p, where integers stay plain int64 ("bare"), or else into a buffer of the pool, where integers are packed.
func (l *peerLinks) sendOwn(ctx context.Context, p *peer, c *call, x span) error {
	if err := l.awaitCredit(ctx, p, c); err != nil { // with credit, there is room in shared memory
		return err
	}
	if body, form := c.inPlace(x); body != nil && l.shared.linked(p.rank) {
		return l.sendBody(ctx, p, c, x, body, form)
	}
	frame := l.shared.lend(p.rank, headerBytes+c.size*x.len())
	bare := frame != nil
	if !bare {
		frame = l.pool.take(headerBytes + c.payloadBytes(x.len()))
	}
	n, form, err := c.load(frame[headerBytes:], x, bare)
	if err != nil {
		return err
	}
	return l.sendChunk(ctx, p, c, frame[:headerBytes+n], form)
}

// sendBody sends body, the encoded elements x, through the TCP link to p. The caller must have credit, and keeps body.
func (l *peerLinks) sendBody(ctx context.Context, p *peer, c *call, x span, body []byte, f form) error {
	h := header{Form: f | formEncrypted}
	if !l.shared.encrypted(p.rank) {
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
	if l.shared.holds(p.rank, frame) {
		return l.sendData(ctx, p, c, frame, nil, header{Form: f | formBare})
	}
	if l.shared.encrypted(p.rank) {
		return l.sendData(ctx, p, c, frame, nil, header{Form: f | formEncrypted})
	}
	return l.sendData(ctx, p, c, frame, nil, header{Form: f, Sum: checksum(frame[headerBytes:])})
}

// sendData sends a chunk for which there is credit, followed by body if that is not nil. h has its form and its checksum.
func (l *peerLinks) sendData(ctx context.Context, p *peer, c *call, frame, body []byte, h header) error {
	s := p.stream(c.stream)
	h.Form |= c.stream
	h.Kind, h.Op, h.Step, h.Collective, h.Sequence = kindData, c.op, c.step, c.id, s.sent
	if err := l.send(ctx, p, frame, body, h); err != nil {
		return err
	}
	s.sent++
	if !c.free {
		s.charged++
	}
	return nil
}

// awaitCredit waits until the window has room for one more chunk to p. A free call is exempt from flow control and never waits.
// s.charged counts the chunks sent under flow control, and s.acked those of them that p has reported as consumed.
func (l *peerLinks) awaitCredit(ctx context.Context, p *peer, c *call) error {
	s := p.stream(c.stream)
	for !c.free && s.charged-s.acked >= uint64(c.window) {
		m, err := l.receive(ctx, p, s.credits)
		if err != nil {
			return fmt.Errorf("wait for credit of rank %d: %w", p.rank, err)
		}
		if m.Sequence <= s.acked || m.Sequence > s.charged {
			return fmt.Errorf("rank %d says it has consumed %d chunks after it said %d, of %d sent", p.rank, m.Sequence, s.acked, s.charged)
		}
		s.acked = m.Sequence
	}
	return nil
}

// receiveChunk waits for the next chunk from p and checks that it is the one that c expects, with n elements, so that no
// other frame reaches the result. With prompt, p sends it as soon as it enters the collective, and the wait counts in
// Stats.Late.
func (l *peerLinks) receiveChunk(ctx context.Context, p *peer, c *call, n int, prompt bool) (message, error) {
	s := p.stream(c.stream)
	// While this is the first chunk of c on the stream, s.awaited tells Ring.Awaits which rank the collective is waiting for.
	// In recursive doubling (c.free) only the peer of the first round is reported. The mark stays set if the wait fails.
	start, first := time.Now(), s.lastCall != c && (prompt || !c.free)
	if first {
		s.awaited.Store(true)
	}
	m, err := l.receive(ctx, p, s.data)
	if first && err == nil {
		s.lastCall = c
		s.awaited.Store(false)
	}
	if prompt {
		l.recordWait(ctx, c, p.rank, start)
	}
	switch {
	case err != nil:
		return message{}, err
	case m.Sequence != s.got:
		return message{}, fmt.Errorf("got frame %d, expected frame %d: frames were lost, repeated or reordered", m.Sequence, s.got)
	case m.Step != c.step || m.Op != c.op:
		return message{}, fmt.Errorf("it is in %v of step %d: the workers do not run the same collectives", m.Op, m.Step)
	case m.Collective != c.id:
		return message{}, errors.New("it runs this collective with another phase, root, wire or lengths")
	case !c.fits(m, n):
		return message{}, fmt.Errorf("got a chunk of %d bytes, expected %d elements", len(m.frame)-headerBytes, n)
	}
	// s.got is the next sequence number. s.used counts only the chunks under flow control, and is what grantCredit reports.
	s.got++
	if !c.free {
		s.used++
	}
	return m, nil
}

// grantCredit reports to p how many of its chunks have been consumed, every few chunks. Fewer than any window stay
// unreported, so p always gets credit eventually.
func (l *peerLinks) grantCredit(ctx context.Context, p *peer, c *call) error {
	s := p.stream(c.stream)
	if s.used-s.granted < l.grantEvery {
		return nil
	}
	if err := l.send(ctx, p, make([]byte, headerBytes), nil, header{Kind: kindCredit, Form: c.stream, Sequence: s.used}); err != nil {
		return fmt.Errorf("grant credit: %w", err)
	}
	s.granted = s.used
	return nil
}

// recycle returns the buffer of a frame from p to shared memory or to the pool.
func (l *peerLinks) recycle(p *peer, b []byte) {
	if !l.shared.giveBack(p.rank, b) {
		l.pool.keep(b)
	}
}

// release recycles a consumed chunk and grants credit for it.
func (l *peerLinks) release(ctx context.Context, from *peer, c *call, m message) error {
	l.recycle(from, m.frame)
	return l.grantCredit(ctx, from, c)
}
