package coordinator

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// leaseCheck is how often the leader looks for expired leases.
const leaseCheck = 100 * time.Millisecond

// leadership is the loop that follows raft's elections and does the leader's periodic work.
type leadership struct {
	cfg        Config
	log        hclog.Logger
	life       *lifecycle
	consensus  *consensus
	membership *membership
	proposer   *proposer
	admission  *admission
	service    *service

	lastTick  atomic.Pointer[time.Time] // for Node.Alive; the other fields are used only by the loop
	since     time.Time                 // when this node became leader or last tried to transfer leadership
	leaderLog leaderLog
}

// run loops until the node ends. While the node leads, it serves changes of the group and expires leases. One expiry is
// proposed at a time, and it names the join that it ends, so a worker that has rejoined in the meantime is safe.
//
// The service keeps sending itself echoes through NATS. A leader whose echo does not return receives no beats or
// requests either, whatever the state of its connection. Leases are therefore measured against the time of the last echo:
// such a leader expires none, and after the length of a lease it transfers leadership.
func (l *leadership) run() {
	ticker := time.NewTicker(leaseCheck)
	defer ticker.Stop()
	for {
		select {
		case <-l.life.ctx.Done():
			l.service.redirectQueued(l.service.nodeChanges)
			return
		case leader := <-l.consensus.raft.LeaderCh():
			// After any change the node stops serving, since even a node that leads again must first catch up with the log.
			l.consensus.serving.Store(false)
			if leader {
				l.becomeLeader()
			}
		case m := <-l.service.nodeChanges: // a request to add or remove a coordinator
			l.service.answerIfLeading(m, l.membership.answerChange)
		case now := <-ticker.C:
			l.lastTick.Store(&now)
			l.tick(time.Now())
		}
	}
}

// tick does the leader's periodic work, and logs changes of the leader.
func (l *leadership) tick(now time.Time) {
	if l.consensus.raft.State() == raft.Leader {
		l.tickAsLeader(now)
	}
	l.leaderLog.logChange(l.consensus)
}

// tickAsLeader does one of three things: it begins to serve, it hands the leadership over, or it expires leases and publishes plans.
func (l *leadership) tickAsLeader(now time.Time) {
	switch {
	// Raft has elected this node, but it does not serve yet, as when an earlier becomeLeader has failed.
	case !l.consensus.serving.Load():
		l.becomeLeader()
	// NATS has been silent for a lease, and this node has led, or waited since its last transfer, for at least as long.
	case l.service.echoLost(now) && now.Sub(l.since) > l.cfg.Lease:
		l.log.Warn("messages to itself do not return from NATS; handing leadership over", "silent for", now.Sub(*l.service.lastEcho.Load()))
		l.since = now // the next attempt is a lease away
		l.consensus.transferLeadership()
	default:
		// Leases are judged at the time of the last echo (see run). Plans that were held back to merge joins or leaves go out when due.
		l.admission.expireLeases(*l.service.lastEcho.Load())
		for _, id := range l.proposer.held.due(now) {
			l.proposer.publish(id)
		}
	}
}

// becomeLeader waits until all entries of earlier terms are applied here, restarts all leases, and starts serving.
func (l *leadership) becomeLeader() {
	if err := l.consensus.raft.Barrier(enqueuePatience).Error(); err != nil {
		l.log.Debug("not leading yet", "error", err) // leadership was lost, or the next tick tries again
		return
	}
	l.since = time.Now()
	l.admission.leases.restart(l.since)
	l.consensus.serving.Store(true)
	l.log.Info("this coordinator leads the group", "term", l.consensus.raft.CurrentTerm())
}
