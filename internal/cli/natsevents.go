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

// connectionLog logs what happens to a NATS connection: its loss, the reasons why reconnecting fails, and its return. Each
// reason is logged once, however often it occurs.
type connectionLog struct {
	log  func(string, ...any)
	name string
	nc   atomic.Pointer[nats.Conn]

	mu            sync.Mutex
	loggedReasons map[string]bool // reasons logged since the connection was last made
}

// options returns the nats.go callbacks that log these events. nats.go reports some refusals of a new connection, such as a
// bad certificate, only through LastError, which is therefore read before each new attempt.
func (n *connectionLog) options() []nats.Option {
	return []nats.Option{
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				n.log("the connection to the NATS server is lost, trying the next server", "connection", n.name, "reason", err)
			}
		}),
		nats.CustomReconnectDelay(func(int) time.Duration {
			if nc := n.nc.Load(); nc != nil {
				n.logRefusal(nc.LastError())
			}
			return reconnectWait
		}),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { n.logRefusal(err) }),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			n.forgetReasons()
			n.log("connected to NATS again", "connection", n.name, "server", nc.ConnectedAddr())
		}),
		nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
			if !nc.IsConnected() {
				n.logRefusal(err)
			} else if n.isNewReason(err) {
				n.log("NATS reports an error", "connection", n.name, "error", err)
			}
		}),
		nats.NoCallbacksAfterClientClose(),
		nats.ClosedHandler(func(nc *nats.Conn) {
			n.log("the connection to NATS is closed permanently", "connection", n.name, "reason", nc.LastError())
		}),
	}
}

// logRefusal logs why an attempt to connect has failed, unless that reason was logged before.
func (n *connectionLog) logRefusal(err error) {
	if err != nil && !errors.Is(err, nats.ErrStaleConnection) && n.isNewReason(err) {
		n.log("cannot connect to NATS, trying again", "connection", n.name, "reason", err)
	}
}

// forgetReasons forgets the logged reasons. It is called when the connection is made.
func (n *connectionLog) forgetReasons() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.loggedReasons)
}

// isNewReason reports whether err is a reason that has not been logged yet, and records it. A network error is compared without
// its addresses, because the local port differs each time.
func (n *connectionLog) isNewReason(err error) bool {
	text := strings.ToLower(strings.TrimPrefix(err.Error(), "nats: "))
	if op, ok := errors.AsType[*net.OpError](err); ok {
		text = op.Op + op.Err.Error()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.loggedReasons == nil {
		n.loggedReasons = map[string]bool{}
	}
	wasLogged := n.loggedReasons[text]
	n.loggedReasons[text] = true
	return !wasLogged
}
