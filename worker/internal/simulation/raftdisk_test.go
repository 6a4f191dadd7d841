package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

// slowRaftDisks gives all coordinators the slowest disks that need no setting.
func (i incident) slowRaftDisks() {
	for _, n := range i.nodes {
		n.raftDisk.Slow(150 * time.Millisecond)
		time.AfterFunc(i.lasts, func() { n.raftDisk.Slow(0) })
	}
}

func TestNoStepWaitsForARaftDisk(t *testing.T) {
	testenv.Long(t)
	set := sharded(4, "train.checkpoint_every_steps=4")
	simulate(t, images(t, 8, 4), setup{set: set, replicated: true, minWorkers: 2, shard: 250 * time.Millisecond}, func(c *cluster) {
		s := &schedule{cluster: c}
		incident{schedule: s, lasts: time.Hour}.slowRaftDisks()
		c.begin(2)
		c.nodes[s.leader()].raftDisk.Stall(15 * time.Second)
		elapse(20 * time.Second)
		c.nodes[s.leader()].raftDisk.Fill(15 * time.Second)
		elapse(20 * time.Second)
		c.killNode(s.leader())
		c.hire()
		c.awaitStep()
		require.Less(c.t, c.longestPause(), 2*time.Second)
	})
}
