// Package proxytest is a TCP proxy between a test's clients and its server. The proxy can fall silent, like a server that is
// frozen or behind a dead link: connections stay open, and nothing passes.
package proxytest

import (
	"errors"
	"net"
	"sync"
)

// Proxy forwards the connections to its address to a server.
type Proxy struct {
	listener net.Listener
	to       string
	gate     sync.RWMutex // read-locked for each write to a connection, and locked by Freeze
	frozen   bool         // Freeze holds the gate; only the test's goroutine uses this field
	running  sync.WaitGroup
}

// New starts a proxy to a server at host:port.
func New(to string) (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &Proxy{listener: l, to: to}
	r.running.Go(r.accept)
	return r, nil
}

// Addr is where clients connect.
func (r *Proxy) Addr() string { return r.listener.Addr().String() }

// Freeze lets nothing pass from now on.
func (r *Proxy) Freeze() {
	if !r.frozen {
		r.gate.Lock()
		r.frozen = true
	}
}

// Thaw resumes forwarding, including the data that has arrived since Freeze.
func (r *Proxy) Thaw() {
	if r.frozen {
		r.gate.Unlock()
		r.frozen = false
	}
}

// Close ends the proxy once its clients have closed their connections.
func (r *Proxy) Close() error {
	r.Thaw()
	err := r.listener.Close()
	r.running.Wait()
	return err
}

func (r *Proxy) accept() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", r.to)
		if err != nil {
			_ = client.Close() // the client sees that the server is gone
			continue
		}
		r.running.Go(func() { r.pass(server, client) })
		r.running.Go(func() { r.pass(client, server) })
	}
}

// pass copies until one side is closed, then closes both.
func (r *Proxy) pass(to, from net.Conn) {
	buffer := make([]byte, 64<<10)
	var err error
	for err == nil {
		n, readErr := from.Read(buffer)
		r.gate.RLock()
		_, writeErr := to.Write(buffer[:n])
		r.gate.RUnlock()
		err = errors.Join(readErr, writeErr)
	}
	_, _ = to.Close(), from.Close() // The other direction may have closed them already.
}
