package simulation

import (
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

func (c *cluster) startNATS() {
	options := server.Options{DontListen: true, NoSigs: true, NoLog: true, NoSystemAccount: true, MaxPayload: 2 << 20, MaxPending: 256 << 20}
	var err error
	c.nats, err = server.NewServer(&options)
	require.NoError(c.t, err)
	c.broker.name = "nats"
	c.nats.Start()
}

// natsDialer is the network as one process reaches it.
type natsDialer struct {
	*cluster
	from *process
}

// Dial fails at once in a partition, because the client holds its mutex meanwhile.
func (d natsDialer) Dial(string, string) (net.Conn, error) {
	if d.from.dead.Load() || d.from.cut.left() > 0 || d.broker.cut.left() > 0 {
		return nil, syscall.EHOSTUNREACH
	}
	inner, err := d.nats.InProcessConn()
	if err != nil {
		return nil, err
	}
	near, far := pipe(d.from, &d.broker)
	near.instant.Store(true)
	pump := func(to, from net.Conn) {
		_, _ = io.CopyBuffer(to, from, make([]byte, 8<<10))
		_ = errors.Join(to.Close(), from.Close())
	}
	go pump(inner, far)
	go pump(far, inner)
	return near, nil
}

// Listen opens the port of a direct connection between workers.
func (d natsDialer) Listen() (net.Listener, error) { return d.network.listen(d.from, 0), nil }

// connect waits for a connection with the production options. It returns nil if the process dies first.
func (c *cluster) connect(p *process, name string) *nats.Conn {
	report := nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { c.trace("%s NATS: %v", p.name, err) })
	for ; !p.dead.Load(); elapse(500 * time.Millisecond) {
		nc, err := cli.ConnectNATS("nats://127.0.0.1", name, nats.SetCustomDialer(natsDialer{c, p}), report)
		if err != nil {
			continue
		}
		c.mu.Lock()
		c.conns = append(c.conns, nc)
		c.mu.Unlock()
		return nc
	}
	return nil
}

func (c *cluster) connections() []*nats.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.conns)
}

// controlBytes is what the workers have received from the coordinators.
func (c *cluster) controlBytes() (n uint64) {
	for _, nc := range c.connections() {
		if nc.Opts.Name == "control" {
			n += nc.Stats().InBytes
		}
	}
	return n
}
