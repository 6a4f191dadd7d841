package coordinator

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// TestALeaderThatHearsNobody: the other nodes are cut off from NATS, but not from the leader, as if the route between two
// servers were broken. It hears itself, and hands over all the same.
func TestALeaderThatHearsNobody(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		leader := c.leader()
		for id, h := range c.hosts {
			if id != leader {
				h.deaf.Store(true)
			}
		}
		c.await("the handover", func() bool { return !c.nodes[leader].Leading() })
		for _, h := range c.hosts {
			h.deaf.Store(false)
		}
		require.NoError(t, c.client().Create(c.ctx(), demo()))
	})
}

// TestRivals: a coordinator that would be a second group of the same name does not start. Of two that meet later, the one
// with the shorter log stops.
func TestRivals(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		_, err := Start(context.Background(), Config{ID: "other", Group: "test", NATS: c.connect()})
		require.ErrorContains(t, err, `n0 already leads a group "test" on this NATS server`)

		n := c.nodes["n0"]
		index := n.consensus.raft.AppliedIndex()
		for _, other := range []api.Hello{
			{ID: "x"}, // does not lead
			{ID: "x", Leading: true, Nodes: []string{"n0", "x"}, Index: index + 1}, // leads the same group
			{ID: "x", Leading: true, Nodes: []string{"x"}},                         // an earlier version
			{ID: "n0", Leading: true, Nodes: []string{"n0"}, Instance: n.membership.instance, Index: index},
			{ID: "n0", Leading: true, Nodes: []string{"n0"}, Instance: "twin", Index: index - 1},
		} {
			require.NoError(t, n.membership.checkNameConflict([]api.Hello{other}), "%+v", other)
		}
		require.Equal(t, 2, strings.Count(c.logged(), "leads a group of the same name"), "of the two rivals that are behind")
		for _, other := range []api.Hello{
			{ID: "x", Leading: true, Nodes: []string{"x"}, Index: index + 1},
			{ID: "n0", Leading: true, Nodes: []string{"n0"}, Instance: "twin", Index: index + 1},
		} {
			require.ErrorContains(t, n.membership.checkNameConflict([]api.Hello{other}), "give this one another --group", "%+v", other)
		}
	})
}

// A client of NATS refuses to send while it reconnects, once its buffer is full.
func TestALeaderGoesOnProbingAfterNATSHasRefusedToSend(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		ended := c.connect()
		ended.Close()
		own := c.nodes["n0"].membership
		m := &membership{cfg: own.cfg, log: own.log, life: own.life, consensus: own.consensus}
		m.cfg.NATS = ended
		var returned atomic.Bool
		own.life.running.Go(func() {
			m.probeGroup()
			returned.Store(true)
		})
		elapse(3 * probeInterval)
		require.False(t, returned.Load())
		require.Nil(t, m.heard.Load())
	})
}
