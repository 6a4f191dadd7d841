package coordinator

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// closed returns a node's data directory after a run was created and the node has stopped.
func closed(t *testing.T, c *cluster, id string) (log string) {
	c.crash(id)
	log = filepath.Join(c.dirs[id], logFile)
	require.FileExists(t, log)
	return log
}

// TestHalfALog: a power failure has cut off a log. A node with others gets everything from them; the only one continues
// from its snapshot, or begins anew. What was there is kept.
func TestHalfALog(t *testing.T) {
	for name, size := range map[string]int{"with others": 3, "alone": 1, "alone with a snapshot": 1} {
		t.Run(name, func(t *testing.T) {
			simulate(t, size, func(t *testing.T, c *cluster) {
				require.NoError(t, c.client().Create(c.ctx(), demo()))
				c.agree(func(s *State) bool { return s.find("demo") != nil })
				known := size > 1
				if name == "alone with a snapshot" {
					require.NoError(t, c.nodes["n0"].consensus.raft.Snapshot().Error())
					known = true
				}
				log := closed(t, c, "n0")
				whole, err := os.ReadFile(log)
				require.NoError(t, err)
				// The cut removes every copy of the run's entry. The second half of the file may hold only free pages.
				entry := bytes.Index(whole, []byte("demo"))
				require.Positive(t, entry)
				require.NoError(t, os.Truncate(log, int64(entry-entry%os.Getpagesize())))
				c.start("n0")
				c.grown(size)
				_, err = c.client().Describe(c.ctx(), "demo")
				if known {
					require.NoError(t, err)
				} else {
					require.ErrorIs(t, err, api.ErrUnknownRun)
				}
				c.agree(func(s *State) bool { return (s.find("demo") != nil) == known })
				kept, err := filepath.Glob(filepath.Join(c.dirs["n0"], "damaged-*", logFile))
				require.NoError(t, err)
				require.Len(t, kept, 1)
			})
		})
	}
}

// TestAMissingLog: a coordinator died while it set its log aside. It still continues from its snapshot, in a later term than
// that has: raft would otherwise take newer snapshots for older ones.
func TestAMissingLog(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		require.NoError(t, c.nodes["n0"].consensus.raft.Snapshot().Error())
		before := c.nodes["n0"].consensus.raft.CurrentTerm()
		require.NoError(t, os.Remove(closed(t, c, "n0")))
		c.start("n0")
		c.grown(1)
		c.agree(func(s *State) bool { return s.find("demo") != nil })
		require.Greater(t, c.nodes["n0"].consensus.raft.CurrentTerm(), before)
	})
}

// TestRescue: two of three nodes lose their data at once, and none of them can lead. The third begins the group anew, with
// what it knows, and the others join it.
func TestRescue(t *testing.T) {
	// The first node is the one that creates a new group, so it must not do that if it is among those that have lost their data.
	for spared, lost := range map[string][]string{"n0": {"n1", "n2"}, "n2": {"n0", "n1"}} {
		t.Run(spared, func(t *testing.T) {
			simulate(t, 3, func(t *testing.T, c *cluster) {
				require.NoError(t, c.client().Create(c.ctx(), demo()))
				c.agree(func(s *State) bool { return s.find("demo") != nil })
				for _, id := range lost {
					c.crash(id)
				}
				for _, id := range lost {
					c.dirs[id] = t.TempDir()
					c.start(id)
				}
				require.ErrorIs(t, c.failure(c.nodes[spared]), ErrRescue)
				c.crash(spared)
				c.rescue = true
				c.start(spared)
				c.grown(3)
				c.agree(func(s *State) bool { return s.find("demo") != nil })
			})
		})
	}
}

// It may have forgotten its vote, so it must not go on as if it were alone.
func TestOneOfTwoNodesKeepsNoSnapshotBesideADamagedLog(t *testing.T) {
	simulate(t, 2, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		c.agree(func(s *State) bool { return s.find("demo") != nil })
		require.NoError(t, c.nodes["n1"].consensus.raft.Snapshot().Error())
		require.NoError(t, os.Remove(closed(t, c, "n1")))
		c.start("n1")
		require.Contains(t, c.logged(), "the others of its group give it their state")
		require.Zero(t, c.nodes["n1"].consensus.raft.LastIndex())
	})
}
