package cli

import (
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// news tells people what happens to a connection: that it is lost, why it does not come back, and that it has. A reason
// is said once, however often it is met.
type news struct {
	say  func(string, ...any)
	name string
	nc   atomic.Pointer[nats.Conn]

	mu   sync.Mutex
	said map[string]bool // reasons, since the connection was last made
}

// options makes nats.go tell what happens. It reports some refusals of a new connection, such as a certificate's, only as
// the last error, which is therefore read before each new attempt.
func (n *news) options() []nats.Option {
	return []nats.Option{
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				n.say("the connection to the NATS server is lost, trying the next server", "connection", n.name, "reason", err)
			}
		}),
		nats.CustomReconnectDelay(func(int) time.Duration {
			if nc := n.nc.Load(); nc != nil {
				n.refused(nc.LastError())
			}
			return reconnectWait
		}),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { n.refused(err) }),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			n.begin()
			n.say("connected to NATS again", "connection", n.name, "server", nc.ConnectedAddr())
		}),
		nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
			if !nc.IsConnected() {
				n.refused(err)
			} else if n.fresh(err) {
				n.say("NATS reports an error", "connection", n.name, "error", err)
			}
		}),
		nats.NoCallbacksAfterClientClose(),
		nats.ClosedHandler(func(nc *nats.Conn) {
			n.say("the connection to NATS is closed permanently", "connection", n.name, "reason", nc.LastError())
		}),
	}
}

// refused says why a new connection fails.
func (n *news) refused(err error) {
	if err != nil && !errors.Is(err, nats.ErrStaleConnection) && n.fresh(err) {
		n.say("cannot connect to NATS, trying again", "connection", n.name, "reason", err)
	}
}

// begin forgets the reasons, as the connection is made.
func (n *news) begin() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.said)
}

// fresh reports whether a reason has not been said yet. That of a network error is without its addresses, as the own port
// differs each time.
func (n *news) fresh(err error) bool {
	text := strings.ToLower(strings.TrimPrefix(err.Error(), "nats: "))
	var op *net.OpError
	if errors.As(err, &op) {
		text = op.Op + op.Err.Error()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.said == nil {
		n.said = map[string]bool{}
	}
	before := n.said[text]
	n.said[text] = true
	return !before
}
