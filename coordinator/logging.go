package coordinator

import (
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// watched is what a node has logged of the others, so that each change is said once.
type watched struct {
	nodes  chan raft.Observation // that the leader cannot reach, or reaches again
	silent map[raft.ServerID]bool
	leader string
}

func watch(r *raft.Raft) watched {
	w := watched{nodes: make(chan raft.Observation, 16), silent: map[raft.ServerID]bool{}}
	r.RegisterObserver(raft.NewObserver(w.nodes, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.FailedHeartbeatObservation, raft.ResumedHeartbeatObservation:
			return true
		}
		return false
	}))
	return w
}

// elections logs who leads.
func (w *watched) elections(c *consensus) {
	_, id := c.raft.LeaderWithID()
	leader := string(id)
	switch {
	case leader == w.leader:
		return
	case leader == "":
		c.log.Warn("this coordinator sees no leader", "before", w.leader)
	case leader != c.cfg.ID: // becomeLeader logs it
		c.log.Info("another coordinator leads the group", "leader", leader, "term", c.raft.CurrentTerm())
	}
	w.leader = leader
}

// losses logs which nodes the leader cannot reach.
func (w *watched) losses(log hclog.Logger, observation any) {
	switch o := observation.(type) {
	case raft.FailedHeartbeatObservation:
		if !w.silent[o.PeerID] {
			log.Warn("another coordinator does not answer", "id", o.PeerID)
		}
		w.silent[o.PeerID] = true
	case raft.ResumedHeartbeatObservation:
		if w.silent[o.PeerID] {
			log.Info("the coordinator answers again", "id", o.PeerID)
		}
		delete(w.silent, o.PeerID)
	}
}

// raftLogger takes errors of raft, but for those that come again and again while a node is away.
func raftLogger(log hclog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Error, DisableTime: true, Output: log.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true}),
		Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			return strings.HasPrefix(message, "failed to make requestVote") || strings.HasPrefix(message, "failed to heartbeat") ||
				strings.HasPrefix(message, "failed to appendEntries")
		},
	})
}
