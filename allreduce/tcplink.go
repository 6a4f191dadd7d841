package allreduce

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// link is the TCP connections between two ranks on different machines. The first connection carries headers and short frames. A long
// payload is cut into a stripe for each connection, because one TCP stream, and the core that serves it, cannot fill a fast network.
//
// A goroutine (tcp.go) connects the link, calls read until it breaks, and then closes frames. A frame is a header of headerBytes,
// followed by a payload.
type link struct {
	conns      []net.Conn  // valid once isUp is set
	isUp       atomic.Bool // frames may be written
	frames     chan []byte // frames from the peer; closed when no more will come
	timeoutErr error       // the error if the link has timed out; valid once frames is closed
}

// minStripedPayload is the shortest payload that is cut into stripes, in bytes.
const minStripedPayload = 96 << 10

// connections is the number of connections that a rank opens to each peer. Links (tcp.go) is the configuration of all links, and
// may be nil. world is the number of ranks.
func (config *Links) connections(world int) int {
	switch {
	case config == nil:
		return 1
	case config.connectionsPerPeer > 0:
		return config.connectionsPerPeer
	}
	return ConnectionsPerPeer(world, processors.Cores())
}

// eachStripe calls do for the stripes of a payload, at the same time. An error breaks the link, which ends the other calls.
// Stripe i belongs to connection i. A short or empty payload is one stripe. Both ends derive the stripes from the payload's length alone.
func (l *link) eachStripe(payload []byte, do func(i int, stripe []byte) error) error {
	stripeCount := len(l.conns)
	if len(payload) < minStripedPayload {
		stripeCount = 1
	}
	// The error is recorded before the link is closed, so that it is the cause, and not what the closing makes of the other calls.
	var firstErr atomic.Pointer[error]
	_ = parallel(context.Background(), stripeCount, func(_ context.Context, i int) error {
		err := do(i, payload[len(payload)*i/stripeCount:len(payload)*(i+1)/stripeCount])
		if err != nil && firstErr.CompareAndSwap(nil, &err) {
			l.close()
		}
		return nil
	})
	if err := firstErr.Load(); err != nil {
		return *err
	}
	return nil
}

// close breaks the link.
func (l *link) close() {
	l.isUp.Store(false)
	closeAll(l.conns)
}

// closeAll closes connections, and ignores their errors.
func closeAll(conns []net.Conn) {
	for _, conn := range conns {
		_ = conn.Close() // the goroutines that read or write will notice
	}
}

// write writes frame followed by body, and breaks the link if that fails. If there is a body, frame is only the header.
func (l *link) write(ctx context.Context, frame, body []byte) error {
	defer context.AfterFunc(ctx, l.close)() // cancellation interrupts the write; the ring is then dead anyway
	// A long frame is divided into its header and its payload, so that the payload is striped.
	if len(body) == 0 && len(frame) >= headerBytes+minStripedPayload {
		frame, body = frame[:headerBytes], frame[headerBytes:]
	}
	return l.eachStripe(body, func(i int, stripe []byte) error {
		var parts net.Buffers
		if i == 0 { // The header, or a whole short frame, goes before the first stripe.
			parts = append(parts, frame)
		}
		if len(stripe) > 0 {
			parts = append(parts, stripe)
		}
		if conn, ok := l.conns[i].(*encrypted); ok { // With TLS, writeAll sends the encrypted parts together.
			return conn.writeAll(parts)
		}
		_, err := parts.WriteTo(l.conns[i])
		return err
	})
}

// next waits for the next frame. Once the link is closed and has no more, it returns nil, with an error only after a timeout.
func (l *link) next(ctx context.Context) ([]byte, error) {
	select {
	case frame, open := <-l.frames:
		if !open {
			return nil, l.timeoutErr
		}
		return frame, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// read passes incoming frames to l.frames until the link breaks, and returns why. The frames' memory comes from buffers, whose size
// is that of the longest frame allowed. The sender needs credits, so l.frames overflows only if it breaks the protocol.
func (l *link) read(buffers *pool) error {
	var header [headerBytes]byte
	// readers has one for each connection. The first is buffered, so that a short frame needs only one system call. minSharedFrame
	// serves here only as the size below which a frame is short.
	readers := []io.Reader{bufio.NewReaderSize(l.conns[0], minSharedFrame)}
	for _, conn := range l.conns[1:] {
		readers = append(readers, conn)
	}
	for {
		if _, err := io.ReadFull(readers[0], header[:]); err != nil {
			return err
		}
		// The header has the length of the payload at sizeOffset.
		frameBytes := headerBytes + int(binary.LittleEndian.Uint32(header[sizeOffset:]))
		if frameBytes > buffers.size {
			return fmt.Errorf("a frame of %d bytes exceeds the negotiated limit of %d", frameBytes, buffers.size)
		}
		frame := buffers.take(frameBytes)
		copy(frame, header[:])
		err := l.eachStripe(frame[headerBytes:], func(i int, stripe []byte) error {
			_, err := io.ReadFull(readers[i], stripe)
			return err
		})
		if err != nil {
			return err
		}
		select {
		case l.frames <- frame:
		default:
			return fmt.Errorf("the receive queue of %d frames overflowed", peerQueue)
		}
	}
}
