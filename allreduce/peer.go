package allreduce

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/metrixml/metrix/run"
)

// A frame is a chunk of data, a credit, a hello of the handshake, or an abort. The receiver l is this rank's peerLinks (links.go), which
// has the Transport and all peers. A call is one collective.

// peer is the state of this rank's communication with another rank. Several goroutines of a collective may wait for frames of
// the same peer: for the chunks and for the credits of each stream. The goroutine that holds the reading token reads from the
// transport, and puts each frame into the queue for its kind and stream.
type peer struct {
	rank         run.Rank
	reading      chan struct{} // the reading token: a lock that is full while a goroutine reads from the transport
	hellos       chan message  // the frames of the handshake
	helloArrived bool          // a hello has arrived; guarded by reading

	main     stream // all other chunks
	returned stream // the sums of a pipelined all-reduce, which travel beside the summands of later chunks

	handshaking   chan struct{} // a lock that is full during the handshake
	handshakeDone bool          // the handshake has a result; guarded by handshaking
	handshakeErr  error         // the result of the handshake; guarded by handshaking
}

// stream is the chunks between this rank and a peer that share sequence numbers and a window, in both directions.
type stream struct {
	data, credits chan message // the frames that have arrived, and wait for their receiver

	// awaited says that a collective waits for its first chunk on this stream, or was waiting for it when the ring died.
	awaited atomic.Bool

	// Flow control: all counters are running totals, so creditedSent - acked chunks are in flight. The sender waits while these fill its
	// window. The receiver opens the window again with a credit frame, which carries its consumed. That becomes the sender's acked.
	// The frames of recursive doubling (call.creditFree) have sequence numbers, but do not count against the window.

	// Only the goroutine that sends to the peer uses these fields.
	sent         uint64 // data frames sent, which is the next sequence number
	creditedSent uint64 // all frames sent so far that need credit
	acked        uint64 // those of them that the peer has reported as consumed

	// Only the goroutine that receives from the peer uses these fields.
	received uint64 // data frames received, which is the next sequence number
	consumed uint64 // all frames consumed so far that needed credit
	reported uint64 // the value of consumed in the last credit frame
	lastCall *call  // the last collective whose first chunk was awaited and came; see receiveChunk
}

// stream returns the stream to which a frame belongs, by the flag formReturned in its header.
func (p *peer) stream(f form) *stream {
	if f&formReturned != 0 {
		return &p.returned
	}
	return &p.main
}

// queue returns where a frame waits for its receiver.
func (p *peer) queue(h header) chan message {
	switch h.Kind {
	case kindData:
		return p.stream(h.Form).data
	case kindCredit:
		return p.stream(h.Form).credits
	}
	return p.hellos
}

// message is a frame that belongs to this ring.
type message struct {
	header
	frame []byte // owned by whoever holds the message; the payload is frame[headerBytes:]
}

// newPeer returns the state for a rank with which nothing has been exchanged yet. peerQueue exceeds what credits allow the peer to
// send, so a full queue is its fault.
func newPeer(rank run.Rank) *peer {
	p := &peer{rank: rank, reading: make(chan struct{}, 1), handshaking: make(chan struct{}, 1)}
	p.hellos = make(chan message, 4) // hellos are repeated, so surplus ones can be dropped
	for _, s := range []*stream{&p.main, &p.returned} {
		s.data = make(chan message, peerQueue)
		s.credits = make(chan message, peerQueue)
	}
	return p
}

// maxReason is the longest reason in bytes that an abort carries.
const maxReason = 1024

// abortError says that another rank's ring died first.
type abortError struct {
	origin run.Rank // the rank that failed first
	via    run.Rank // the rank that sent the abort to this one
	reason string
}

func (e *abortError) Error() string { return fmt.Sprintf("rank %d gave up: %s", e.origin, e.reason) }

// receive returns the next frame in one of the queues of p. While the queue is empty, it competes for the reading token and
// reads frames from the transport, which may belong to the queues of other goroutines.
func (l *peerLinks) receive(ctx context.Context, p *peer, queue chan message) (message, error) {
	for {
		select {
		case m := <-queue:
			return m, nil
		case <-ctx.Done():
			return message{}, context.Cause(ctx)
		case p.reading <- struct{}{}:
		}
		var err error
		if len(queue) == 0 { // otherwise the previous holder of the token has queued a frame
			err = l.readOneFrame(ctx, p)
		}
		<-p.reading
		if err != nil {
			return message{}, err
		}
	}
}

// readOneFrame waits for the next frame of p, and puts it into its queue. It drops a stale frame. The caller holds the reading token.
func (l *peerLinks) readOneFrame(ctx context.Context, p *peer) error {
	frame, err := l.transport.Receive(ctx, p.rank)
	if err != nil {
		return err
	}
	m, stale, err := l.validate(p, frame)
	if err != nil {
		return err
	}
	// A peer repeats its hello for ever if the answer is lost. A watchdog must not take that for progress.
	isRepeatedHello := m.Kind == kindHello && p.helloArrived
	if !isRepeatedHello {
		l.count(func(s *Stats) { s.FramesReceived++ })
	}
	p.helloArrived = p.helloArrived || m.Kind == kindHello
	if stale {
		l.recycle(p, frame) // The frame's buffer returns to the pool, or to shared memory.
		return nil
	}
	select {
	case p.queue(m.header) <- m:
	default: // The queue is full.
		if m.Kind != kindHello { // hellos are repeated, so one may be dropped
			return fmt.Errorf("rank %d sent more frames than it had credit for", p.rank)
		}
	}
	return nil
}

// validate decodes a frame from p and checks that it belongs to this ring. A frame of an older generation is stale; an
// abort and any other foreign frame are errors.
func (l *peerLinks) validate(p *peer, frame []byte) (m message, stale bool, err error) {
	// Payloads are later viewed in place as numbers, so a frame that is not aligned to 8 bytes is copied.
	if len(frame) > headerBytes && !aligned(frame) {
		frame = append(make([]byte, 0, len(frame)), frame...)
	}
	h, payload, err := decode(frame)
	switch {
	case err != nil:
		return message{}, false, err
	case h.Run != l.runHash: // Both are hashes of the run id.
		return message{}, false, fmt.Errorf("frame belongs to another run than %s", l.cfg.Run)
	case h.Generation < l.cfg.Generation:
		return message{}, true, nil
	case h.Generation > l.cfg.Generation:
		return message{}, false, fmt.Errorf("frame is of generation %d, this ring of generation %d is over", h.Generation, l.cfg.Generation)
	// A frame that is flagged as lying in shared memory has no checksum of its payload, so the flag itself must be true.
	case h.inSharedMemory() && !l.direct.holds(p.rank, frame):
		return message{}, false, errors.New("frame has no checksum of its payload, and does not lie in shared memory")
	case h.Sender != uint32(p.rank):
		return message{}, false, fmt.Errorf("frame says that rank %d sent it", h.Sender)
	case h.Kind == kindAbort: // An abort has the rank that failed first in place of a sequence number, and the reason as its payload.
		return message{}, false, &abortError{origin: run.Rank(h.Sequence), via: p.rank, reason: string(payload[:min(len(payload), maxReason)])}
	}
	return message{header: h, frame: frame}, false, nil
}
