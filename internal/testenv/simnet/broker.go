package simnet

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// Broker is a real NATS server on a simulated host.
type Broker struct {
	server *server.Server
	host   Host
}

// StartBroker starts a NATS server with the same limits as the server that metrix embeds.
func StartBroker(host Host) (*Broker, error) {
	options := server.Options{DontListen: true, NoSigs: true, NoLog: true, NoSystemAccount: true, MaxPayload: 2 << 20, MaxPending: 256 << 20}
	s, err := server.NewServer(&options)
	if err != nil {
		return nil, err
	}
	s.Start()
	return &Broker{s, host}, nil
}

// Shutdown stops the server, and breaks its connections.
func (b *Broker) Shutdown() {
	b.server.Shutdown()
	b.host.sockets().CloseAll()
}

// Dialer connects a host's clients to the server, whatever their URL is.
func (b *Broker) Dialer(from Host) nats.CustomDialer { return dialer{b, from} }

type dialer struct {
	*Broker
	from Host
}

// Dial fails at once during a network partition. It must not wait, because the NATS client holds its mutex while it dials.
func (d dialer) Dial(string, string) (net.Conn, error) {
	if d.from.Dead() || !d.server.Running() || d.from.CutOff() > 0 || d.host.CutOff() > 0 {
		return nil, syscall.EHOSTUNREACH
	}
	inner, err := d.server.InProcessConn()
	if err != nil {
		return nil, err
	}
	near, far := pipe(d.from, d.host)
	near.instant.Store(true)
	pump := func(to, from net.Conn) {
		_, _ = io.CopyBuffer(to, from, make([]byte, 8<<10))
		_ = errors.Join(to.Close(), from.Close())
	}
	go pump(inner, far)
	go pump(far, inner)
	return near, nil
}
