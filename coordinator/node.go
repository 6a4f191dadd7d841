package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/metric"

	"github.com/metrixml/metrix/internal/machine/diskwatch"
)

// Node is one coordinator of a group: a raft node with the replicated state, and the service on
// NATS in front of it. Only the leader's service answers; the others say who leads.
type Node struct {
	cfg  Config
	life *lifecycle

	consensus  *consensus
	membership *membership
	service    *service
	leadership *leadership

	metricsCallback metric.Registration
	closeOnce       sync.Once
	closeErr        error
}

// Start brings a node up and returns as soon as it serves, which needs neither its peers nor a
// leader. The node runs until Close, also when ctx ends.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.NATS == nil {
		return nil, fmt.Errorf("coordinator %s: it needs a NATS connection", cfg.ID)
	}
	metrics, err := newInstruments()
	if err != nil {
		return nil, err
	}
	n := newNode(ctx, cfg.withDefaults(), metrics)
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// newNode connects the parts of a node, and starts none.
func newNode(ctx context.Context, cfg Config, metrics instruments) *Node {
	log := cfg.Logger.Named(cfg.ID)
	life := newLifecycle(ctx)
	c := &consensus{cfg: cfg, log: log, life: life, fsm: &fsm{onChange: cfg.applied, onTooNew: life.fail}, diskWatch: diskwatch.New(ctx)}
	m := &membership{cfg: cfg, log: log, life: life, consensus: c, instance: rand.Text(), invited: map[string]string{}}
	p := &proposer{cfg: cfg, log: log, consensus: c, metrics: metrics}
	// Admission control asks the other coordinators for their versions through membership.
	a := &admission{log: log, fsm: c.fsm, proposer: p, discover: m.discoverAll, leases: newLeases(cfg.Lease)}
	s := &service{
		cfg: cfg, log: log, life: life, consensus: c, membership: m, proposer: p, admission: a,
		inbox: make(chan *nats.Msg, 4096), commandsAndQueries: make(chan *nats.Msg, 1024), nodeChanges: make(chan *nats.Msg, 64),
	}
	l := &leadership{cfg: cfg, log: log, life: life, consensus: c, membership: m, proposer: p, admission: a, service: s}
	now := time.Now()
	s.lastEcho.Store(&now)
	l.lastTick.Store(&now)
	return &Node{cfg: cfg, life: life, consensus: c, membership: m, service: s, leadership: l}
}

// start starts raft first and the service last. After an error, halt stops whatever has been started.
func (n *Node) start() (err error) {
	if err := n.consensus.start(&n.membership.admitted); err != nil {
		return err
	}
	n.life.running.Go(n.leadership.run)
	n.life.running.Go(n.membership.probeGroup)
	if n.consensus.store.disk != nil {
		n.life.running.Go(n.consensus.logDiskFaults)
		n.life.running.Go(n.consensus.probeDisk)
	}
	if err := n.membership.start(); err != nil {
		return err
	}
	n.metricsCallback, err = n.observe()
	if err != nil {
		return err
	}
	return n.service.start()
}

// Failed returns a channel that delivers the error if this node cannot continue: it was removed from the group, the log has commands
// of a newer version, another group has its name, or it has to recover the group (ErrRescue). Close the node then.
func (n *Node) Failed() <-chan error { return n.life.failed }

// ID returns the node's id.
func (n *Node) ID() string { return n.cfg.ID }

// Leading reports whether this node leads and serves.
func (n *Node) Leading() bool { return n.consensus.leading() }

// Ready says why workers or other nodes cannot reach the group through this one, or nil. It needs no
// quorum, since a group that starts can only reach one when its nodes are let in.
func (n *Node) Ready() error {
	state, _ := n.consensus.diskFault() // The message is not returned: it contains paths, and anybody may probe.
	switch {
	case !n.cfg.NATS.IsConnected():
		return errors.New("NATS is not connected")
	case n.service.echoLost(time.Now()):
		return errors.New("messages to itself do not return from NATS")
	case !n.membership.admitted.Load():
		return errors.New("not in the group yet")
	case state == diskFailing:
		return errors.New("it cannot write its log")
	case state == diskStalled: // A slow node stays ready, or Kubernetes would not roll out the setting that helps.
		return errors.New("its disk has stalled")
	}
	return nil
}

// Alive returns an error if this process should be restarted: its leadership loop or a write to its disk has been stuck for a
// minute, as when the disk hangs.
func (n *Node) Alive() error {
	stalledFor := max(time.Since(*n.leadership.lastTick.Load()), n.consensus.diskWatch.Health().Pending)
	if stalledFor > time.Minute {
		return fmt.Errorf("this coordinator has been stalled for %v; its disk may hang", stalledFor.Round(time.Second))
	}
	return nil
}

// Close hands leadership to another node if there is one, stops serving, and waits for all of the node's goroutines.
// It is idempotent.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		n.consensus.transferLeadership()
		n.closeErr = n.halt()
	})
	return n.closeErr
}

// halt stops all parts of the node, without transferring leadership.
func (n *Node) halt() error {
	errs := []error{n.service.stop()}
	if n.metricsCallback != nil {
		errs = append(errs, n.metricsCallback.Unregister())
	}
	n.life.cancel()
	errs = append(errs, n.consensus.shutdown())
	n.life.running.Wait()
	errs = append(errs, n.consensus.close())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("coordinator %s: close: %w", n.cfg.ID, err)
	}
	return nil
}
