package allreduce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// handshake waits until p is reachable and agrees with this rank's Config. A collective calls it for each peer that it needs,
// possibly from its sending and its receiving goroutine at once. Later calls return the result of the first, also if p was refused.
func (l *peerLinks) handshake(ctx context.Context, p *peer) error {
	select {
	case p.handshaking <- struct{}{}:
		defer func() { <-p.handshaking }()
	case <-ctx.Done():
		return fmt.Errorf("meet rank %d: %w", p.rank, context.Cause(ctx))
	}
	if !p.handshakeDone {
		p.handshakeErr = l.exchangeHellos(ctx, p)
		p.handshakeDone = p.handshakeErr == nil || ctx.Err() == nil // an ended context says nothing about p
	}
	if p.handshakeErr != nil {
		return fmt.Errorf("meet rank %d: %w", p.rank, p.handshakeErr)
	}
	return nil
}

// hello is the payload of a handshake frame: what both sides must agree on, and whether the sender
// has heard the other side.
type hello struct {
	World, ChunkFloats, Window uint32
	Heard                      bool
	Apart                      bool
}

// errRetry is the cause of a wait that ends because the hello has to be repeated.
var errRetry = errors.New("repeat the hello")

// exchangeHellos runs the handshake protocol with p.
//
// Core NATS drops what is published to nobody, so a rank may not send chunks before it knows that
// its successor has subscribed. Each side says hello, and repeats it at growing intervals while
// there is no answer, with a bit for "I have heard you". A side that has heard the other and knows
// that it has been heard is done. It then sends one last hello, over a path that is now known to work:
//
//	A                      B
//	hello ---->  (lost: B has not subscribed yet)
//	      <----  hello
//	hello+heard ---->      B is done
//	      <----  hello+heard     A is done
//
// Hellos that arrive later are repetitions and ignored.
func (l *peerLinks) exchangeHellos(ctx context.Context, p *peer) error {
	mine := hello{World: uint32(l.cfg.World), ChunkFloats: uint32(l.chunkFloats), Window: uint32(l.cfg.Window), Apart: l.cfg.Apart}
	wait := 10 * time.Millisecond
	for peerHasHeard := false; !peerHasHeard; {
		if err := l.sendHello(ctx, p, mine); err != nil {
			return err
		}
		tick, stop := context.WithTimeoutCause(ctx, wait, errRetry)
		m, err := l.receive(tick, p, p.hellos)
		stop()
		if errors.Is(err, errRetry) {
			wait = min(2*wait, time.Second)
			continue
		}
		if err != nil {
			return err
		}
		var theirs hello
		if _, err := binary.Decode(m.frame[headerBytes:], binary.LittleEndian, &theirs); err != nil {
			return fmt.Errorf("hello of %d bytes: %w", len(m.frame)-headerBytes, err)
		}
		if err := agree(mine, theirs); err != nil {
			return err
		}
		mine.Heard = true
		peerHasHeard = theirs.Heard
	}
	return l.sendHello(ctx, p, mine)
}

func (l *peerLinks) sendHello(ctx context.Context, p *peer, h hello) error {
	frame, err := binary.Append(make([]byte, headerBytes), binary.LittleEndian, h)
	if err != nil {
		return err
	}
	return l.send(ctx, p, frame, nil, header{Kind: kindHello, Sum: checksum(frame[headerBytes:])})
}

// agree compares what both sides of a pair must have in common.
func agree(mine, theirs hello) error {
	switch {
	case mine.World != theirs.World:
		return fmt.Errorf("it is in a world of %d ranks, this rank in one of %d", theirs.World, mine.World)
	case mine.ChunkFloats != theirs.ChunkFloats:
		return fmt.Errorf("it sends chunks of %d floats, this rank %d: give all workers the same ChunkBytes and all NATS servers the same max_payload", theirs.ChunkFloats, mine.ChunkFloats)
	case mine.Window != theirs.Window:
		return fmt.Errorf("it has a window of %d chunks, this rank of %d", theirs.Window, mine.Window)
	case mine.Apart != theirs.Apart:
		return errors.New("only one of the two ranks uses the ring algorithm: give all workers the same --transport")
	}
	return nil
}
