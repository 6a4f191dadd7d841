package coordinator

import (
	"strings"

	"github.com/hashicorp/go-hclog"
)

// watched is the leader that a node has logged last, so that each change is said once.
type watched struct{ leader string }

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
