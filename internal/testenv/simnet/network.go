package simnet

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Network has the open ports of all hosts.
type Network struct {
	ports sync.Map     // maps an address to its *listener
	last  atomic.Int64 // counts the ports that Listen has chosen
}

type listener struct {
	network *Network
	owner   Host
	addr    *net.TCPAddr
	waiting chan net.Conn
	closed  chan struct{}
	close   func()
}

// Listen opens a port; 0 takes a free one.
func (n *Network) Listen(p Host, port int) net.Listener {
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

// Dial connects to an open port.
func (n *Network) Dial(from Host, address string) (net.Conn, error) {
	found, _ := n.ports.Load(address)
	if l, ok := found.(*listener); ok && !from.Dead() && !l.owner.Dead() {
		near, far := pipe(from, l.owner)
		select {
		case l.waiting <- far:
			return near, nil
		default: // The listener's backlog is full.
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
	return l.network.Dial(l.owner, string(address))
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Close() error {
	l.close()
	return nil
}
