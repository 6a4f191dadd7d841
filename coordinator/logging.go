package coordinator

import (
	"strings"

	"github.com/hashicorp/go-hclog"
)

// leaderLog remembers the leader that a node logged last, so that each change is logged once.
type leaderLog struct{ leader string }

// logChange logs the leader if it has changed.
func (w *leaderLog) logChange(c *consensus) {
	_, id := c.raft.LeaderWithID()
	leader := string(id)
	switch {
	case leader == w.leader:
		return
	case leader == "":
		c.log.Warn("this coordinator sees no leader", "before", w.leader)
	case leader != c.cfg.ID: // becomeLeader logs this node's own election
		c.log.Info("another coordinator leads the group", "leader", leader, "term", c.raft.CurrentTerm())
	}
	w.leader = leader
}

// raftLogger returns a logger that passes on raft's errors, except those that repeat while another node is down.
func raftLogger(log hclog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Error, DisableTime: true, Output: log.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true}),
		Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			return strings.HasPrefix(message, "failed to make requestVote") || strings.HasPrefix(message, "failed to heartbeat") ||
				strings.HasPrefix(message, "failed to appendEntries")
		},
	})
}
