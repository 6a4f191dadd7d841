package coordinator

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

// If most nodes of a group lose their data at once, the rest can never elect a leader, though all run. Then the node that
// knows most becomes a group of its own, which lets the others in as new members. What was committed and never reached it is
// lost; the workers know better than it anyway.

// ErrRescue is why a node ends that must be started again with Config.Rescue.
var ErrRescue = errors.New("most coordinators of the group have lost their data; this one begins a group of its own with what it knows, and lets them in")

// rescueAfter is how many times in a row, a second apart, the others must say that they have nothing.
const rescueAfter = 5

// mustRescue reports whether this node has to save the group: all nodes answer, so that none can come back with what it
// knows; most of them hold nothing; and none of the others knows more.
func (m *membership) mustRescue(answers map[string]api.Hello) bool {
	ids, err := m.consensus.memberIDs()
	if err != nil || len(ids) < 2 {
		return false
	}
	empty, own := 0, m.consensus.raft.LastIndex()
	for _, id := range ids {
		hello, there := answers[id]
		switch {
		case !there, hello.Leading:
			return false
		case hello.Empty:
			empty++
		case id != m.cfg.ID && (hello.Last > own || hello.Last == own && id < m.cfg.ID || hello.Version < 2):
			return false
		}
	}
	return 2*empty >= len(ids) && slices.Contains(ids, m.cfg.ID)
}

// recoverCluster rewrites the store so that its state belongs to a group of this node alone.
func (c *consensus) recoverCluster(config *raft.Config, transport raft.Transport) error {
	term, err := c.store.stable.GetUint64([]byte(currentTerm))
	if err != nil { // the log was lost
		term = 0
	}
	var refused error
	scratch := &fsm{refused: func(err error) { refused = err }}
	own := raft.Server{ID: raft.ServerID(c.cfg.ID), Address: c.address}
	err = raft.RecoverCluster(config, scratch, c.store.logs, c.store.stable, c.store.snapshots, transport, raft.Configuration{Servers: []raft.Server{own}})
	if err = errors.Join(refused, err); err != nil {
		return fmt.Errorf("coordinator %s: begin a group with what is left: %w", c.cfg.ID, err)
	}
	snapshots, err := c.store.snapshots.List()
	if err == nil && len(snapshots) > 0 && snapshots[0].Term > term { // terms never fall
		err = c.store.stable.SetUint64([]byte(currentTerm), snapshots[0].Term)
	}
	return err
}
