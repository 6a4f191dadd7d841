package simulation

import (
	"net"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/testenv/simnet"
)

func (c *cluster) startNATS() {
	var err error
	c.nats, err = simnet.StartBroker(&c.broker)
	require.NoError(c.t, err)
}

// natsDialer is the network as one process reaches it.
type natsDialer struct {
	nats.CustomDialer
	*cluster
	from *process
}

// Listen opens the port of a direct connection between workers.
func (d natsDialer) Listen() (net.Listener, error) { return d.network.Listen(d.from, 0), nil }

// connect waits for a connection with the production options. It returns nil if the process dies first.
func (c *cluster) connect(p *process, name string) *nats.Conn {
	report := nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { c.trace("%s NATS: %v", p.name, err) })
	for ; !p.dead.Load(); elapse(500 * time.Millisecond) {
		nc, err := cli.ConnectNATS("nats://127.0.0.1", name, nats.SetCustomDialer(natsDialer{c.nats.Dialer(p), c, p}), report)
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
