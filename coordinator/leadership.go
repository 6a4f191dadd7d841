package coordinator

import (
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

const (
	leaseCheck      = 100 * time.Millisecond // how often the leader looks for lapsed leases
	enqueuePatience = 2 * time.Second        // how long a busy raft may take to accept a proposal
)

// lead follows raft's elections and, while this node leads, ends the memberships whose leases ran
// out. One expiry is proposed at a time, and it names the join it ends, so a worker that joined
// again in between is safe.
//
// At every tick the node sends itself a message through NATS. A leader whose own does not come back hears
// no beat and no client either, whatever its connection says. The leases' clock is therefore the last echo:
// who is deaf ends nobody's membership, and after a lease hands over to a node that may hear more.
func (n *Node) lead() {
	ticker := time.NewTicker(leaseCheck)
	defer ticker.Stop()
	for {
		select {
		case <-n.life.Done():
			n.dismiss(n.admission)
			return
		case leader := <-n.raft.LeaderCh():
			n.leading.Store(false)
			if leader {
				n.takeOffice()
			}
		case m := <-n.admission:
			n.serve(m, n.admit)
		case o := <-n.watched.nodes:
			n.watched.losses(n.log, o.Data)
		case now := <-ticker.C:
			n.turned.Store(&now)
			n.rule(time.Now())
			_ = n.cfg.NATS.Publish(api.Subject(n.cfg.Group, n.cfg.ID, "echo"), nil) // an error is silence, too
		}
	}
}

// rule does a leader's regular work.
func (n *Node) rule(now time.Time) {
	switch {
	case n.raft.State() != raft.Leader:
	case !n.leading.Load():
		n.takeOffice()
	case n.deaf(now) && now.Sub(n.office) > n.cfg.Lease:
		n.log.Warn("messages to itself do not return from NATS; handing leadership over", "silent for", now.Sub(*n.heard.Load()))
		n.office = now // the next attempt is a lease away
		n.handOver()
	default:
		n.expire(*n.heard.Load())
		for _, id := range n.news.due(now, n.paces.rests) {
			n.publish(id)
		}
	}
	n.watched.elections(n)
}

// deaf reports whether nothing has come back through NATS for a lease.
func (n *Node) deaf(now time.Time) bool { return now.Sub(*n.heard.Load()) > n.cfg.Lease }

// takeOffice waits until everything committed under earlier leaders is applied here, begins all
// leases anew, and serves.
func (n *Node) takeOffice() {
	if err := n.raft.Barrier(enqueuePatience).Error(); err != nil {
		n.log.Debug("not leading yet", "error", err) // lost the office, or the next tick tries again
		return
	}
	n.office = time.Now()
	n.leases.restart(n.office)
	n.leading.Store(true)
	n.log.Info("this coordinator leads the group", "term", n.raft.CurrentTerm())
}

// expire proposes the end of all lapsed memberships in one command.
func (n *Node) expire(now time.Time) {
	lapsed := n.leases.lapsed(n.fsm.members(), now)
	if len(lapsed) == 0 {
		return
	}
	gone := n.partings(lapsed, now)
	if _, err := n.propose(Command{ID: rand.Text(), Op: api.OpExpire, Leases: lapsed}); err != nil {
		n.log.Debug("expiry not committed", "error", err)
		return
	}
	gone()
}

// propose commits a command and publishes the plans that it changed. An error means that this node
// could not; whether another one commits it is unknown.
func (n *Node) propose(cmd Command) (Result, error) {
	start := time.Now()
	cmd.At, cmd.Version = start.UnixMilli(), cmd.Op.Version()
	entry, err := api.Encode(cmd)
	if err != nil {
		return Result{}, err
	}
	future := n.raft.Apply(entry, enqueuePatience)
	if err := future.Error(); err != nil {
		return Result{}, fmt.Errorf("coordinator %s: commit %s: %w", n.cfg.ID, cmd.Op, err)
	}
	result, ok := future.Response().(Result)
	if !ok {
		return Result{}, errors.New("coordinator: a log entry was applied without a result")
	}
	n.metrics.committed(cmd, result, time.Since(start))
	for _, id := range result.Changed {
		if result.Joined {
			n.news.hold(id, start)
		} else {
			n.publish(id)
		}
	}
	return result, nil
}

// publish pushes a run's plan to whoever watches. A lost one is learnt from the next beat.
func (n *Node) publish(id run.ID) {
	n.news.release(id)
	plan, ok := n.fsm.plan(id)
	if !ok {
		return
	}
	n.log.Info(fmt.Sprintf("run %s is %s: %s", id, plan.Phase, plan.Reason), "generation", plan.Generation, "workers", plan.World(), "members", len(plan.Members))
	payload, err := api.Encode(plan)
	if err == nil {
		err = n.cfg.NATS.Publish(api.SubjectPlan(n.cfg.Group, id), payload)
	}
	if err != nil {
		n.log.Warn("the plan could not be pushed; workers learn of it from the replies to their beats", "run", id, "error", err)
	}
}
