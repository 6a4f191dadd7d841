package simulation

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// until is the end of a fault.
type until struct{ end atomic.Int64 }

func (u *until) extend(d time.Duration) { u.end.Store(max(u.end.Load(), time.Now().Add(d).UnixNano())) }
func (u *until) left() time.Duration {
	return time.Duration(max(0, u.end.Load()-time.Now().UnixNano()))
}

func (u *until) since() time.Duration { return time.Since(time.Unix(0, u.end.Load())) }

const (
	forever = 1000 * time.Hour
	latency = 250 * time.Microsecond
)

// process is what faults happen to.
type process struct {
	name   string
	cut    until // from other processes
	frozen until // its engine hangs
	dead   atomic.Bool

	mu    sync.Mutex
	conns map[*conn]bool
}

// reset closes all connections.
func (p *process) reset() {
	p.mu.Lock()
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

// packet is the bytes of one write, or nil for the end of the stream.
type packet struct {
	data []byte
	due  time.Time
}

// conn is one end of a connection. As with TCP, a cut delays bytes and loses none. Writes never block, because callers hold a
// mutex meanwhile, and virtual time does not advance while a goroutine waits for a mutex.
type conn struct {
	owner   *process
	peer    *conn
	instant *atomic.Bool // during the NATS handshake, for which the client holds its mutex
	wake    chan struct{}

	mu       sync.Mutex
	inbox    []packet
	closed   bool
	deadline time.Time
}

func pipe(a, b *process) (*conn, *conn) {
	instant := new(atomic.Bool)
	end := func(p *process) *conn {
		return &conn{owner: p, instant: instant, wake: make(chan struct{}, 1)}
	}
	x, y := end(a), end(b)
	x.peer, y.peer = y, x
	for _, c := range []*conn{x, y} {
		c.owner.mu.Lock()
		if c.owner.conns == nil {
			c.owner.conns = map[*conn]bool{}
		}
		c.owner.conns[c] = true
		c.owner.mu.Unlock()
	}
	return x, y
}

// change changes the connection, and wakes its reader.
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

// poll reads, or says how long to wait.
func (c *conn) poll(b []byte) (n int, wait time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, 0, net.ErrClosed
	}
	wait = forever
	if !c.deadline.IsZero() {
		if wait = time.Until(c.deadline); wait <= 0 {
			return 0, 0, os.ErrDeadlineExceeded
		}
	}
	if len(c.inbox) == 0 {
		return 0, wait, nil
	}
	p := &c.inbox[0]
	if held := max(time.Until(p.due), c.owner.cut.left(), c.peer.owner.cut.left()); held > 0 && !c.instant.Load() {
		return 0, min(wait, held), nil
	}
	if p.data == nil {
		return 0, 0, io.EOF
	}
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
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	delete(c.owner.conns, c)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.change(func() { c.deadline = t })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// The addresses have no port, so that nothing opens a real socket for them.
func (c *conn) LocalAddr() net.Addr  { return &net.UnixAddr{Name: c.owner.name} }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

// network has the open ports of all processes.
type network struct {
	ports sync.Map // of *listener, by address
	last  atomic.Int64
}

type listener struct {
	network *network
	owner   *process
	addr    *net.TCPAddr
	waiting chan net.Conn
	closed  chan struct{}
	close   func()
}

// listen opens a port; 0 takes a free one.
func (n *network) listen(p *process, port int) net.Listener {
	if port == 0 {
		port = 100 + int(n.last.Add(1)%65000)
	}
	l := &listener{network: n, owner: p, addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, waiting: make(chan net.Conn, 16), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() {
		n.ports.CompareAndDelete(l.addr.String(), l)
		close(l.closed)
	})
	n.ports.Store(l.addr.String(), l)
	return l
}

func (n *network) dial(from *process, address string) (net.Conn, error) {
	found, _ := n.ports.Load(address)
	if l, ok := found.(*listener); ok && !from.dead.Load() && !l.owner.dead.Load() {
		near, far := pipe(from, l.owner)
		select {
		case l.waiting <- far:
			return near, nil
		default:
		}
	}
	return nil, syscall.ECONNREFUSED
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.waiting:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Dial makes the listener a raft.StreamLayer, through which a coordinator reaches the others.
func (l *listener) Dial(address raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	return l.network.dial(l.owner, string(address))
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Close() error {
	l.close()
	return nil
}
