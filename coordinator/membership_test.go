package coordinator

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// TestGrowth: a group of one is started again with two more peers. It is one group that knows its runs, and
// it outlives its first node. It cannot shrink unnoticed.
func TestGrowth(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		require.NoError(t, c.nodes["n0"].Close())
		c.name("n1", "n2")
		c.start("n1")
		c.start("n2")
		c.start("n0")
		c.grown(3)
		c.agree(func(s *State) bool { return s.find("demo") != nil })
		c.crash("n0")
		_, err := c.client().Describe(c.ctx(), "demo")
		require.NoError(t, err)

		cfg := c.config("n0")
		cfg.NATS, cfg.Peers, cfg.RaftAddr = c.connect(), nil, ""
		_, err = Start(context.Background(), cfg)
		require.ErrorContains(t, err, "belongs to a group of n0, n1, n2: give --peers")
	})
}

// TestAddAndRemove: an operator adds a node that the others do not know, and removes the leader, a node that is down,
// and nothing that would leave the group without a majority.
func TestAddAndRemove(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		client := c.client()
		require.NoError(t, client.Create(c.ctx(), demo()))
		c.peers = maps.Clone(c.peers) // the others keep theirs
		c.name("n3")
		c.start("n3")
		require.NoError(t, client.AddNode(c.ctx(), "n3", c.peers["n3"]))
		c.grown(4)
		c.agree(func(s *State) bool { return s.find("demo") != nil })

		first := c.leader()
		require.NoError(t, client.RemoveNode(c.ctx(), first))
		require.ErrorContains(t, c.failure(c.nodes[first]), "was removed from the group test")
		c.crash(first)
		removed, err := c.launch(first)
		if err == nil { // its log ended before its removal, so it hears of it from the leader again
			err = errors.Join(c.failure(removed), removed.Close())
		}
		require.ErrorContains(t, err, "metrix coordinators add")

		second := c.leader()
		for id := range c.nodes {
			if id != second {
				c.crash(id)
				require.NoError(t, client.RemoveNode(c.ctx(), id), "two of three run")
				require.NoError(t, client.RemoveNode(c.ctx(), id), "again is once")
				break
			}
		}
		for id := range c.nodes {
			if id != second {
				require.NoError(t, client.RemoveNode(c.ctx(), id))
				require.Error(t, c.failure(c.nodes[id]))
			}
		}
		require.ErrorContains(t, client.RemoveNode(c.ctx(), second), "the only coordinator")
		_, err = client.Describe(c.ctx(), "demo")
		require.NoError(t, err)
	})
}

// TestNewerCommands: a node that reads a command of a newer version ends instead of differing from the others.
func TestNewerCommands(t *testing.T) {
	t.Parallel()
	var refused error
	f := fsm{onTooNew: func(err error) { refused = err }}
	entry := func(version int, id run.ID) *raft.Log {
		return &raft.Log{Index: 7, Data: encode(t, Command{ID: string(id), Version: version, Op: api.OpCreate, Run: id, Spec: &api.Spec{Run: id, Hash: "h", Shards: 1}})}
	}
	f.Apply(entry(api.Version, "old"))
	f.Apply(entry(api.Version+1, "new"))
	f.Apply(entry(api.Version, "later"))
	require.ErrorContains(t, refused, "log entry 7 is a command of version 3, and this program knows versions up to 2: start a newer one")
	require.Len(t, f.state.runs, 1)
	_, err := f.Snapshot()
	require.Error(t, err)
}

// TestLostData: a node comes back without its data directory, be it the one that founded the group. It
// makes no group of its own, learns everything, and counts as much as before.
func TestLostData(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		c.agree(func(s *State) bool { return s.find("demo") != nil })
		for _, lost := range []string{"n0", "n1"} {
			c.crash(lost)
			c.dirs[lost] = t.TempDir()
			c.start(lost)
			c.agree(func(s *State) bool { return s.find("demo") != nil })
			c.grown(3)
		}
		c.crash("n2")
		_, err := c.client().Describe(c.ctx(), "demo")
		require.NoError(t, err)
	})
}

// TestFounding: a group begins when all of its nodes are there, and not before.
func TestFounding(t *testing.T) {
	simulate(t, 0, func(t *testing.T, c *cluster) {
		c.name("n0", "n1", "n2")
		c.start("n0")
		c.start("n1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.client().Status(ctx)
		require.ErrorContains(t, err, "none leads")
		c.start("n2")
		c.grown(3)
	})
}

func TestARemovedNodeNeedsANewInvitation(t *testing.T) {
	simulate(t, 2, func(t *testing.T, c *cluster) {
		client := c.client()
		c.peers = maps.Clone(c.peers) // the others keep theirs
		c.name("n2")
		c.start("n2")
		require.NoError(t, client.AddNode(c.ctx(), "n2", c.peers["n2"]))
		c.grown(3)
		c.crash("n2")
		require.NoError(t, client.RemoveNode(c.ctx(), "n2"))
		c.dirs["n2"] = t.TempDir()
		log := c.loggedDuring(func() { c.start("n2") })
		require.Contains(t, log, "is not among the leader's peers")
		require.NoError(t, client.AddNode(c.ctx(), "n2", c.peers["n2"]))
		c.grown(3)
	})
}

func TestAFounderWithoutPeersEndsWhenItIsRemoved(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		client := c.client()
		c.peers = maps.Clone(c.peers) // the founder keeps its own
		c.name("n1")
		c.start("n1")
		require.NoError(t, client.AddNode(c.ctx(), "n1", c.peers["n1"]))
		c.grown(2)
		require.NoError(t, client.RemoveNode(c.ctx(), "n0"))
		require.ErrorContains(t, c.failure(c.nodes["n0"]), "was removed from the group")
	})
}
