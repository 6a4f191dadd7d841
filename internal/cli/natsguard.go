package cli

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/machine/netdevice"
)

// ErrUnencrypted is wrapped by the error with which GuardNATS refuses a connection.
var ErrUnencrypted = errors.New("gradients and images would cross the network unencrypted")

// InsecureUsage is the help text of --insecure in the commands that train.
const InsecureUsage = "allow unencrypted connections to a NATS server and to workers on other machines"

// GuardNATS returns the options of a connection that carries gradients or images. If Confined is true, the connection sends
// nothing without TLS to a server on another machine. That holds for every server, also for one that a cluster announces later.
func GuardNATS(insecure bool, t Transport) []nats.Option {
	if !Confined(insecure, t) {
		return nil
	}
	return []nats.Option{nats.SetCustomDialer(&guardedDialer{isOwn: netdevice.IsOwn})}
}

// guardedDialer opens the connections of GuardNATS.
type guardedDialer struct {
	isOwn func(net.IP) bool
	// refusal keeps the last refusal by tlsOnly, because the client reports only the error of the last server that it tried.
	refusal atomic.Pointer[error]
}

// Dial implements nats.CustomDialer.
func (d *guardedDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, dialTimeout)
	if err != nil || d.isOwn(conn.RemoteAddr().(*net.TCPAddr).IP) {
		return conn, err
	}
	return &tlsOnly{Conn: conn, dialer: d}, nil
}

// tlsOnly is a connection whose first written bytes must begin a TLS handshake. The URL does not tell whether TLS will be
// used, since the client also switches to TLS when the server asks for it.
type tlsOnly struct {
	net.Conn
	dialer       *guardedDialer
	hasHandshake atomic.Bool
}

// handshakeRecord is the TLS record type of a handshake, and so the first byte that a TLS client sends.
const handshakeRecord = 22

// Write implements net.Conn.
func (c *tlsOnly) Write(p []byte) (int, error) {
	if !c.hasHandshake.Load() && (len(p) == 0 || p[0] != handshakeRecord) {
		err := fmt.Errorf("the NATS server at %s is on another machine and has no TLS, so %w; add --insecure if you trust the network", c.RemoteAddr(), ErrUnencrypted)
		c.dialer.refusal.Store(&err)
		return 0, err
	}
	c.hasHandshake.Store(true)
	return c.Conn.Write(p)
}
