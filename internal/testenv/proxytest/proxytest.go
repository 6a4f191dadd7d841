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
	p := &Proxy{listener: l, to: to}
	p.running.Go(p.accept)
	return p, nil
}

// Addr is where clients connect.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Freeze lets nothing pass from now on.
func (p *Proxy) Freeze() {
	if !p.frozen {
		p.gate.Lock()
		p.frozen = true
	}
}

// Thaw resumes forwarding, including the data that has arrived since Freeze.
func (p *Proxy) Thaw() {
	if p.frozen {
		p.gate.Unlock()
		p.frozen = false
	}
}

// Close ends the proxy once its clients have closed their connections.
func (p *Proxy) Close() error {
	p.Thaw()
	err := p.listener.Close()
	p.running.Wait()
	return err
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.to)
		if err != nil {
			_ = client.Close() // the client sees that the server is gone
			continue
		}
		p.running.Go(func() { p.pass(server, client) })
		p.running.Go(func() { p.pass(client, server) })
	}
}

// pass copies until one side is closed, then closes both.
func (p *Proxy) pass(to, from net.Conn) {
	buffer := make([]byte, 64<<10)
	var err error
	for err == nil {
		n, readErr := from.Read(buffer)
		p.gate.RLock()
		_, writeErr := to.Write(buffer[:n])
		p.gate.RUnlock()
		err = errors.Join(readErr, writeErr)
	}
	_, _ = to.Close(), from.Close() // The other direction may have closed them already.
}
