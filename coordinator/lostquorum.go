package coordinator

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

// If most nodes of a group lose their data at once, the rest can never elect a leader, although all are running. Then the node
// with the longest log becomes a group of its own, and admits the others as new members. Committed entries that never reached
// that node are lost; the workers have more recent state anyway.

// ErrRescue is the error of a node that has ended and must be restarted with Config.Rescue.
var ErrRescue = errors.New("most coordinators of the group have lost their data; this one begins a group of its own with what it knows, and lets them in")

// rescueAfter is the number of consecutive probes, a second apart, in which the other nodes must report that they have no data.
const rescueAfter = 5

// mustRescue reports whether this node has to recover the group. That requires that all nodes answer, so that none can come back
// later with its data, that at least half of them have no data, and that no other node has a longer log.
func (m *membership) mustRescue(answers map[string]api.Hello) bool {
	ids, err := m.consensus.memberIDs()
	if err != nil || len(ids) < 2 {
		return false
	}
	emptyNodes := 0
	ownLast := m.consensus.raft.LastIndex()
	for _, id := range ids {
		hello, answered := answers[id]
		switch {
		case !answered, hello.Leading:
			return false
		case hello.Empty:
			emptyNodes++
		// Of two logs of equal length, the lower id wins. A node of version 1 does not send Last, so its log may be longer.
		case id != m.cfg.ID && (hello.Last > ownLast || hello.Last == ownLast && id < m.cfg.ID || hello.Version < 2):
			return false
		}
	}
	return 2*emptyNodes >= len(ids) && slices.Contains(ids, m.cfg.ID)
}

// recoverCluster rewrites the store so that its state belongs to a group of this node alone.
func (c *consensus) recoverCluster(config *raft.Config, transport raft.Transport) error {
	term, err := c.store.stable.GetUint64([]byte(currentTerm))
	if err != nil { // the log was lost
		term = 0
	}
	var refused error
	scratch := &fsm{onTooNew: func(err error) { refused = err }}
	self := raft.Server{ID: raft.ServerID(c.cfg.ID), Address: c.address}
	err = raft.RecoverCluster(config, scratch, c.store.logs, c.store.stable, c.store.snapshots, transport, raft.Configuration{Servers: []raft.Server{self}})
	err = errors.Join(refused, err)
	if err != nil {
		return fmt.Errorf("coordinator %s: begin a group with what is left: %w", c.cfg.ID, err)
	}
	snapshots, err := c.store.snapshots.List()
	if err == nil && len(snapshots) > 0 && snapshots[0].Term > term { // terms never fall
		err = c.store.stable.SetUint64([]byte(currentTerm), snapshots[0].Term)
	}
	return err
}
