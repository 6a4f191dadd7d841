package simnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	forever = 1000 * time.Hour
	latency = 250 * time.Microsecond
)

// packet is the bytes of one write, or nil for the end of the stream.
type packet struct {
	data []byte
	due  time.Time
}

// conn is one end of a connection. As with TCP, a network partition delays bytes and loses none. Writes never block, because callers
// hold a mutex meanwhile, and virtual time does not advance while a goroutine waits for a mutex.
type conn struct {
	owner Host
	peer  *conn
	// instant turns off all delays. It is set during the NATS handshake, for which the client holds its mutex.
	instant *atomic.Bool
	wake    chan struct{}

	mu       sync.Mutex
	inbox    []packet
	closed   bool
	deadline time.Time
}

func pipe(a, b Host) (*conn, *conn) {
	instant := new(atomic.Bool)
	end := func(p Host) *conn {
		return &conn{owner: p, instant: instant, wake: make(chan struct{}, 1)}
	}
	x, y := end(a), end(b)
	x.peer, y.peer = y, x
	a.sockets().open.Store(x, true)
	b.sockets().open.Store(y, true)
	return x, y
}

// change calls do with the connection locked, and then wakes the connection's reader.
func (c *conn) change(do func()) {
	c.mu.Lock()
	do()
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *conn) send(data []byte) {
	c.peer.change(func() {
		if !c.peer.closed {
			c.peer.inbox = append(c.peer.inbox, packet{data, time.Now().Add(latency)})
		}
	})
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	if len(b) > 0 {
		c.send(bytes.Clone(b))
	}
	return len(b), nil
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		n, wait, err := c.poll(b)
		if wait == 0 {
			return n, err
		}
		if wait == forever {
			<-c.wake
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-c.wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// poll reads without blocking. If nothing can be read yet, wait says how long to wait before the next try.
func (c *conn) poll(b []byte) (n int, wait time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, 0, net.ErrClosed
	}
	wait = forever
	if !c.deadline.IsZero() {
		wait = time.Until(c.deadline)
		if wait <= 0 {
			return 0, 0, os.ErrDeadlineExceeded
		}
	}
	if len(c.inbox) == 0 {
		return 0, wait, nil
	}
	p := &c.inbox[0]
	delay := max(time.Until(p.due), c.owner.CutOff(), c.peer.owner.CutOff())
	if delay > 0 && !c.instant.Load() {
		return 0, min(wait, delay), nil
	}
	if p.data == nil {
		return 0, 0, io.EOF
	}
	// The server's first PONG ends the NATS handshake.
	if c.instant.Load() && bytes.HasPrefix(p.data, []byte("PONG")) {
		c.instant.Store(false)
	}
	n = copy(b, p.data)
	p.data = p.data[n:]
	if len(p.data) == 0 {
		p.data, c.inbox = nil, c.inbox[1:]
	}
	return n, 0, nil
}

func (c *conn) Close() error {
	c.change(func() { c.closed, c.inbox = true, nil })
	c.send(nil)
	c.owner.sockets().open.Delete(c)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.change(func() { c.deadline = t })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// The addresses have no port, so that nothing opens a real socket for them.
func (c *conn) LocalAddr() net.Addr  { return &net.UnixAddr{Name: "simulated"} }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }
