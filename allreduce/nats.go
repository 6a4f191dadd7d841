package allreduce

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/run"
)

// natsTransport carries frames as core NATS messages, at most once, on one subject for each pair
// of ranks:
//
//	metrix.<run>.ring.<generation>.<from>.<to>
//
// A message of a pair lands in that pair's channel without passing through a goroutine of ours.
// Whatever may have lost a message (lost connection, full channel) fails the transport for good.
//
// Frames leave through publish and arrive through admit (confined.go). publish adds the ID of this machine to a hello, which is the
// frame of a handshake. If ConfinedNATS has made the transport, admit refuses a hello from another machine unless the connection has TLS.
type natsTransport struct {
	nc             *nats.Conn
	cfg            Config
	connectionLost chan nats.Status // delivers a value when the connection is lost
	failed         chan struct{}    // closed once err is set
	failOnce       sync.Once
	err            error       // the first failure; it may be read only after failed is closed
	pool           *pool       // takes sent frames for reuse; nil until the ring sets it (links.go)
	machine        string      // an ID that all processes with the same loopback interface share
	refused        func(error) // is told when admit refuses a peer; nil unless ConfinedNATS made the transport

	mu            sync.Mutex              // guards the map below
	inboxOfSender map[run.Rank]*natsInbox // the inbox of each sender
}

// natsInbox is the subscription to one peer's frames, with the messages that have arrived.
type natsInbox struct {
	messages chan *nats.Msg
	overflow <-chan nats.SubStatus // delivers a value when a message was dropped because messages was full
	sub      *nats.Subscription
}

// NATS returns the transport of one rank over nc. When it returns, the transport has subscribed to the rank's neighbours in the
// ring. It subscribes to any other peer with the first message to or from that peer.
//
// The caller keeps the connection. It should carry nothing that must not wait behind frames of a MiB (heartbeats have their own
// connection). It should also reconnect for ever, and notice a silent server by itself: pings and writes need timeouts of
// seconds. If the connection is down, NATS returns an *Error, as a failed collective does.
func NATS(nc *nats.Conn, cfg Config) (Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if nc == nil {
		return nil, errors.New("ring: the NATS connection is nil; open one with nats.Connect")
	}
	t := &natsTransport{
		nc:             nc,
		cfg:            cfg,
		machine:        thisMachine(),
		inboxOfSender:  map[run.Rank]*natsInbox{},
		connectionLost: nc.StatusChanged(nats.DISCONNECTED, nats.RECONNECTING, nats.CLOSED),
		failed:         make(chan struct{}),
	}
	if err := t.subscribe(); err != nil {
		call := fmt.Sprintf("subscribe rank %d to its peers at %s", cfg.Rank, strings.Join(nc.Servers(), ", "))
		return nil, errors.Join(&Error{Call: call, Err: err}, t.Close())
	}
	return t, nil
}

// subject returns the NATS subject of the frames from one rank to another, in this run and generation.
func (t *natsTransport) subject(from, to run.Rank) string {
	return fmt.Sprintf("metrix.%s.ring.%d.%d.%d", t.cfg.Run, t.cfg.Generation, from, to)
}

// subscribe opens the inboxes of the two neighbours in the ring, and waits until the server knows of them.
func (t *natsTransport) subscribe() error {
	if !t.nc.IsConnected() {
		return fmt.Errorf("the connection is %v", t.nc.Status())
	}
	if t.cfg.World == 1 {
		return nil
	}
	for _, offset := range []int{-1, 1} {
		if _, err := t.inbox(run.Rank(mod(int(t.cfg.Rank)+offset, t.cfg.World))); err != nil {
			return err
		}
	}
	return t.nc.FlushTimeout(5 * time.Second)
}

// inbox returns the inbox for a peer's frames, and subscribes to them on first use.
func (t *natsTransport) inbox(from run.Rank) (*natsInbox, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if in := t.inboxOfSender[from]; in != nil {
		return in, nil
	}
	select {
	case <-t.failed: // Close may have ended the other subscriptions
		return nil, t.err
	default:
	}
	messages := make(chan *nats.Msg, peerQueue) // peerQueue holds all that flow control lets a peer have under way.
	sub, err := t.nc.ChanSubscribe(t.subject(from, t.cfg.Rank), messages)
	if err != nil {
		return nil, err
	}
	in := &natsInbox{messages, sub.StatusChanged(nats.SubscriptionSlowConsumer), sub}
	t.inboxOfSender[from] = in
	return in, nil
}

// MaxFrame returns the server's limit on the bytes of a message, but at most 64 MiB.
func (t *natsTransport) MaxFrame() int { return int(min(t.nc.MaxPayload(), 64<<20)) }

// Send publishes a frame for a rank, without waiting for its arrival. The transport owns the frame from now on, and may reuse it.
func (t *natsTransport) Send(ctx context.Context, to run.Rank, frame []byte) error {
	if err := checkPeer(to, t.cfg.Rank, t.cfg.World); err != nil {
		return err
	}
	select {
	case <-t.failed:
		return t.err
	case s := <-t.connectionLost:
		return t.fail(disconnected(s))
	case <-ctx.Done():
		return context.Cause(ctx)
	default:
	}
	if _, err := t.inbox(to); err != nil { // subscribe first, or the peer's answer would be lost
		return t.fail(err)
	}
	if err := t.publish(t.subject(t.cfg.Rank, to), frame); err != nil {
		return t.fail(fmt.Errorf("publish %d bytes: %w", len(frame), err))
	}
	if t.pool != nil { // the connection has copied the frame
		t.pool.keep(frame)
	}
	return nil
}

// Receive waits for the next frame of a rank. The frame belongs to the caller. An ended ctx does not fail the transport.
func (t *natsTransport) Receive(ctx context.Context, from run.Rank) ([]byte, error) {
	if err := checkPeer(from, t.cfg.Rank, t.cfg.World); err != nil {
		return nil, err
	}
	select {
	case <-t.failed: // a failure takes precedence over frames that are still in the queue
		return nil, t.err
	default:
	}
	in, err := t.inbox(from)
	if err != nil {
		return nil, t.fail(err)
	}
	select {
	case <-t.failed:
		return nil, t.err
	case m := <-in.messages:
		return t.admit(m)
	case _, open := <-in.overflow:
		if !open {
			return nil, t.fail(errors.New("the subscription was closed with its connection"))
		}
		return nil, t.fail(fmt.Errorf("rank %d sent more than the %d frames that fit its queue", from, peerQueue))
	case s := <-t.connectionLost:
		return nil, t.fail(disconnected(s))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// disconnected returns the error for a connection that has changed to the status s.
func disconnected(s nats.Status) error {
	return fmt.Errorf("the NATS connection was lost (%v), frames may be lost with it", s)
}

// fail records the transport's first error, which every later call returns, and returns it.
func (t *natsTransport) fail(err error) error {
	t.failOnce.Do(func() {
		t.err = err
		close(t.failed)
	})
	<-t.failed
	return t.err
}

// Close ends the subscriptions, and leaves the connection open. Calls in progress and later ones return ErrClosed, unless the
// transport has failed before.
func (t *natsTransport) Close() error {
	t.fail(ErrClosed)
	t.nc.RemoveStatusListener(t.connectionLost)
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs []error
	for _, in := range t.inboxOfSender {
		err := in.sub.Unsubscribe()
		if err != nil && !errors.Is(err, nats.ErrConnectionClosed) && !errors.Is(err, nats.ErrBadSubscription) {
			errs = append(errs, fmt.Errorf("ring: unsubscribe: %w", err))
		}
	}
	return errors.Join(errs...)
}
