package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// around runs a collective along the ring on two goroutines: this one receives chunks, adds and stores;
// the other sends this rank's own chunks and what comes through the queue between them. So a rank computes
// on one chunk while another is on its way out.
//
// Long segments travel in groups of depth chunks: first the chunks [0, depth) of every segment go
// all the way, then the next ones. With a queue of depth frames no circle of ranks can wait for
// itself, whatever the window and however uneven the segments: a rank that waits for credit at
// (group, hop, chunk) waits for a successor whose receiver is at an earlier position; that one may
// wait for its full queue, but the oldest frame in a full queue was received at least depth chunks
// before, hence in an earlier hop or group, and its sender is at that frame's position or before.
// Positions fall from rank to rank, so the waiting ends.
func (r *Ring) around(ctx context.Context, c *call) error {
	if r.cfg.World == 1 {
		return nil
	}
	queue := make(chan []byte, r.depth) // frames whose headers are written when they are sent
	return both(ctx,
		func(ctx context.Context) error { return r.sendAll(ctx, r.next, c, queue) },
		func(ctx context.Context) error { return r.receiveAll(ctx, r.prev, c, queue) })
}

// both runs send on a goroutine of its own and receive on this one, ends the other's context when
// one fails, and returns when both have.
func both(ctx context.Context, send, receive func(ctx context.Context) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	sent := make(chan error, 1)
	go func() {
		err := send(inner)
		if err != nil {
			cancel(err)
		}
		sent <- err
	}()
	received := receive(inner)
	if received != nil {
		cancel(received)
	}
	sendErr := <-sent
	switch {
	case received == nil && sendErr == nil:
		return nil
	case ctx.Err() != nil && received != nil:
		return received // says what the rank was waiting for
	case ctx.Err() != nil:
		return sendErr
	default:
		return context.Cause(inner) // the first of the two; the other only followed
	}
}

// sendAll sends everything this rank sends to p in c, in order.
func (r *Ring) sendAll(ctx context.Context, p *peer, c *call, queue <-chan []byte) error {
	if err := r.meet(ctx, p); err != nil {
		return err
	}
	for g := range c.groups() {
		if c.first >= 0 {
			for _, x := range c.group(c.first, g) {
				if err := r.sendOwn(ctx, p, c, x); err != nil {
					return err
				}
			}
		}
		for range c.forwards(g) {
			select {
			case frame := <-queue:
				if err := r.sendChunk(ctx, p, c, frame, nil, 0); err != nil {
					return err
				}
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// forwards is the number of chunks of group g that a rank passes on.
func (c *call) forwards(g int) int {
	n := 0
	for _, h := range c.hops {
		if h.forward {
			n += len(c.group(h.segment, g))
		}
	}
	return n
}

// receiveAll takes in every segment of c.hops from p.
func (r *Ring) receiveAll(ctx context.Context, p *peer, c *call, queue chan<- []byte) error {
	if err := r.meet(ctx, p); err != nil {
		return err
	}
	prompt := c.prompt
	for g := range c.groups() {
		for _, h := range c.hops {
			for _, x := range c.group(h.segment, g) {
				m, err := r.receiveChunk(ctx, p, c, x.len(), prompt)
				if err != nil {
					return fmt.Errorf("receive from rank %d: %w", p.rank, err)
				}
				prompt = false
				if err := r.takeIn(ctx, p, c, x, m, h.forward, queue); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// takeIn stores or sums the elements x that have come in from p, and forwards the result if asked to.
func (r *Ring) takeIn(ctx context.Context, p *peer, c *call, x span, m message, forward bool, queue chan<- []byte) error {
	frame, err := m.frame, error(nil)
	switch {
	case c.sum == nil:
		c.wire.unpack(c.x[x.lo:x.hi], m.frame[headerBytes:])
	case forward:
		frame, err = r.add(c, x, m)
	default:
		err = c.each(x, c.sum.Finish, m)
	}
	switch {
	case err != nil:
		return err
	case !forward:
		r.recycle(p, m.frame)
		return r.grant(ctx, p)
	case c.sum == nil:
		frame = r.passOn(frame)
	default:
		r.recycle(p, m.frame)
	}
	if err := r.grant(ctx, p); err != nil {
		return err
	}
	select {
	case queue <- frame:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// add adds the own integers x to those of a message and returns a frame of the sums for the successor.
func (r *Ring) add(c *call, x span, m message) ([]byte, error) {
	out, n := r.shared.lend(r.next.rank, headerBytes+8*x.len()), headerBytes
	packed := out == nil
	if packed {
		out = r.pool.take(headerBytes + c.payloadBytes(x.len()))
	}
	err := c.each(x, func(part []int64, lo int) error {
		err := c.sum.Add(part, lo)
		if packed {
			n += packIntegers(out[n:], part)
		} else {
			n += 8 * copy(integers(out[n:]), part)
		}
		return err
	}, m)
	return out[:n], err
}

// passOn returns a frame that has come in where the successor can have it: in memory shared with that,
// or where it is unless that is memory shared with the predecessor, whose room is given back.
func (r *Ring) passOn(frame []byte) []byte {
	out := r.shared.lend(r.next.rank, len(frame))
	if out == nil && !r.shared.holds(r.prev.rank, frame) {
		return frame
	}
	if out == nil {
		out = make([]byte, len(frame))
	}
	copy(out, frame)
	r.recycle(r.prev, frame)
	return out
}

// receiveChunk waits for the next chunk from p, which must be the one that c expects now, of n
// elements: a frame that is not exactly that never reaches what is summed or moved. With prompt, p sends it
// as soon as it enters.
func (r *Ring) receiveChunk(ctx context.Context, p *peer, c *call, n int, prompt bool) (message, error) {
	start, first := time.Now(), p.heard != r.calls && (prompt || !c.free)
	if first {
		p.awaited.Store(true)
	}
	m, err := r.take(ctx, p, kindData)
	if first && err == nil {
		p.heard = r.calls
		p.awaited.Store(false)
	}
	if prompt {
		r.waited(ctx, c, p.rank, start)
	}
	switch {
	case err != nil:
		return message{}, err
	case m.Sequence != p.got:
		return message{}, fmt.Errorf("frame %d came where frame %d was due: frames were lost, repeated or reordered", m.Sequence, p.got)
	case m.Step != c.step || m.Op != c.op:
		return message{}, fmt.Errorf("it is in %v of step %d: the workers do not run the same collectives", m.Op, m.Step)
	case m.Collective != c.id:
		return message{}, errors.New("it runs this collective with another phase, root, wire or lengths")
	case !c.fits(m, n):
		return message{}, fmt.Errorf("chunk of %d bytes came where %d elements were due", len(m.frame)-headerBytes, n)
	}
	p.got++
	if !c.free {
		p.used++
	}
	return m, nil
}

// grant tells p how many of its chunks have been consumed, every few chunks. What stays unreported
// is less than any window, so p always has credit in the end.
func (r *Ring) grant(ctx context.Context, p *peer) error {
	if p.used-p.granted < r.grantEvery {
		return nil
	}
	if err := r.send(ctx, p, make([]byte, headerBytes), nil, header{Kind: kindCredit, Sequence: p.used}); err != nil {
		return fmt.Errorf("grant credit: %w", err)
	}
	p.granted = p.used
	return nil
}

// sendOwn sends the own elements x to p.
func (r *Ring) sendOwn(ctx context.Context, p *peer, c *call, x span) error {
	if err := r.awaitCredit(ctx, p, c); err != nil { // then there is room in shared memory
		return err
	}
	if body, form := c.inPlace(x); body != nil && r.shared.linked(p.rank) {
		return r.sendChunk(ctx, p, c, make([]byte, headerBytes), body, form)
	}
	frame := r.shared.lend(p.rank, headerBytes+c.size*x.len())
	bare := frame != nil
	if !bare {
		frame = r.pool.take(headerBytes + c.payloadBytes(x.len()))
	}
	n, form, err := c.load(frame[headerBytes:], x, bare)
	if err != nil {
		return err
	}
	return r.sendChunk(ctx, p, c, frame[:headerBytes+n], nil, form)
}

// awaitCredit waits until one more chunk may be under way to p.
func (r *Ring) awaitCredit(ctx context.Context, p *peer, c *call) error {
	for !c.free && p.charged-p.acked >= uint64(c.window) {
		m, err := r.take(ctx, p, kindCredit)
		if err != nil {
			return fmt.Errorf("wait for credit of rank %d: %w", p.rank, err)
		}
		if m.Sequence <= p.acked || m.Sequence > p.charged {
			return fmt.Errorf("rank %d says it has consumed %d chunks after it said %d, of %d sent", p.rank, m.Sequence, p.acked, p.charged)
		}
		p.acked = m.Sequence
	}
	return nil
}

// sendChunk waits for credit, completes the frame and sends it to p, followed by body if that is not nil.
func (r *Ring) sendChunk(ctx context.Context, p *peer, c *call, frame, body []byte, f form) error {
	if err := r.awaitCredit(ctx, p, c); err != nil {
		return err
	}
	h := header{Kind: kindData, Op: c.op, Form: f, Step: c.step, Collective: c.id, Sequence: p.sent}
	switch {
	case body != nil:
		h.Sum = checksum(body)
	case r.shared.holds(p.rank, frame):
		h.Form |= formBare
	default:
		h.Sum = checksum(frame[headerBytes:])
	}
	if err := r.send(ctx, p, frame, body, h); err != nil {
		return err
	}
	p.sent++
	if !c.free {
		p.charged++
	}
	return nil
}

// recycle ends the use of a frame of p.
func (r *Ring) recycle(p *peer, b []byte) {
	if !r.shared.giveBack(p.rank, b) {
		r.pool.keep(b)
	}
}
