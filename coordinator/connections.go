package coordinator

import (
	"net"
	"sync"
)

// connections are the open connections of a stream. Raft closes only those in its pool, and reads from the others until the peer hangs up.
type connections struct {
	mu     sync.Mutex
	open   map[*connection]struct{}
	closed bool
}

// connection leaves its set when it is closed.
type connection struct {
	net.Conn
	set *connections
}

// add returns conn as a member of the set. After closeAll, it closes conn instead.
func (s *connections) add(conn net.Conn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		_ = conn.Close() // nothing was sent
		return nil, net.ErrClosed
	}
	if s.open == nil {
		s.open = map[*connection]struct{}{}
	}
	c := &connection{Conn: conn, set: s}
	s.open[c] = struct{}{}
	return c, nil
}

// closeAll closes the open connections, and all that are added later.
func (s *connections) closeAll() {
	s.mu.Lock()
	open := s.open
	s.open = nil
	s.closed = true
	s.mu.Unlock()
	for c := range open {
		_ = c.Conn.Close() // raft may have closed it just now
	}
}

// Close closes the connection.
func (c *connection) Close() error {
	c.set.mu.Lock()
	delete(c.set.open, c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}
