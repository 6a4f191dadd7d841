package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/clock"
)

// DefaultGroup is the default name of a group of coordinators that belong together.
const DefaultGroup = "metrix"

// These timeouts make a client leave a silent server (frozen, or behind a dead link) for another within 5 seconds. The client
// leaves after unansweredPings+1 pings in a row get no answer. Before it notices that, a write may block for writeTimeout.
const (
	pingInterval    = 500 * time.Millisecond
	unansweredPings = 4
	writeTimeout    = 2 * time.Second
	dialTimeout     = 2 * time.Second
)

const reconnectWait = 100 * time.Millisecond

// ConnectNATS connects at once, or says why that cannot be; then it keeps reconnecting for as long as the
// process lives, because neither a NATS server that restarts nor one that refuses its clients for a while may end a run.
func ConnectNATS(urls, name string, more ...nats.Option) (*nats.Conn, error) {
	options := []nats.Option{
		nats.Name(name), nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort(), nats.ReconnectWait(reconnectWait), nats.Timeout(dialTimeout),
		nats.PingInterval(pingInterval), nats.MaxPingsOutstanding(unansweredPings), nats.FlusherTimeout(writeTimeout),
		nats.SkipHostLookup(), // the dialer resolves names too, and is bounded by its timeout
	}
	// If more has the options of GuardNATS, their dialer may refuse a server without TLS. findGuard is applied last and finds that
	// dialer, so that its refusal can be reported as a usage error.
	var guard *guardedDialer
	findGuard := func(o *nats.Options) error {
		guard, _ = o.CustomDialer.(*guardedDialer)
		return nil
	}
	nc, err := nats.Connect(urls, append(append(options, more...), findGuard)...)
	var urlErr *url.Error
	switch {
	case errors.As(err, &urlErr): // the error's own message would quote the token
		return nil, Usage(errors.New("--nats must be a URL such as nats://HOST:4222, or several separated by commas"))
	case err != nil && guard != nil && guard.refusal.Load() != nil:
		return nil, Usage(*guard.refusal.Load())
	case err != nil:
		return nil, fmt.Errorf("cannot connect to NATS at %s (%w); check that the server is running and that --nats is right", withoutSecrets(urls), err)
	}
	return nc, nil
}

// AwaitNATS is ConnectNATS for a process that may start before its server: it retries until ctx ends, and logs the reason
// with log. Later it logs the loss of a server, the reasons why reconnecting fails, and the server that it reconnects to.
func AwaitNATS(ctx context.Context, log func(string, ...any), urls, name string, more ...nats.Option) (*nats.Conn, error) {
	n := &connectionLog{log: log, name: name}
	for {
		nc, err := ConnectNATS(urls, name, append(n.options(), more...)...)
		if err == nil {
			n.forgetReasons()
			n.nc.Store(nc)
			return nc, nil
		}
		// Waiting does not cure wrong credentials or a usage error.
		if errors.Is(err, nats.ErrAuthorization) || ExitCode(err) == ExitUsage {
			return nil, err
		}
		if n.isNewReason(err) {
			log("waiting for NATS", "reason", err)
		}
		if clock.Sleep(ctx, pingInterval) != nil {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return nil, fmt.Errorf("the time to wait has run out: %w", err)
			}
			return nil, ErrInterrupted
		}
	}
}

// WhileOpen returns a context that also ends when a connection is closed for good. A server may do that to a client that
// breaks one of the server's new rules. The context's cause is then ErrClosed.
func WhileOpen(parent context.Context, connections ...*nats.Conn) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	for _, nc := range connections {
		closed := nc.StatusChanged(nats.CLOSED)
		go func() {
			defer nc.RemoveStatusListener(closed)
			select {
			case <-closed:
				cancel(fmt.Errorf("%w: %w; start this process again", ErrClosed, nc.LastError()))
			case <-ctx.Done():
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// ErrClosed says that a process has lost its connection for good.
var ErrClosed = errors.New("the NATS server has closed the connection permanently")

// withoutSecrets removes the user, password and token from a comma-separated list of server URLs.
func withoutSecrets(urls string) string {
	list := strings.Split(urls, ",")
	for i, u := range list {
		list[i] = u[strings.LastIndexByte(u, '@')+1:]
	}
	return strings.Join(list, ",")
}
