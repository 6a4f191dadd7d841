package coordinator

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/numeric/random"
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
	t.Parallel()
	for name, size := range map[string]int{"with others": 3, "alone": 1, "alone with a snapshot": 1} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, size)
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
			c.start("n0", nil)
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
	}
}

// TestAMissingLog: a coordinator died while it set its log aside. It still continues from its snapshot, in a later term than
// that has: raft would otherwise take newer snapshots for older ones.
func TestAMissingLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	require.NoError(t, c.client().Create(c.ctx(), demo()))
	require.NoError(t, c.nodes["n0"].consensus.raft.Snapshot().Error())
	before := c.nodes["n0"].consensus.raft.CurrentTerm()
	require.NoError(t, os.Remove(closed(t, c, "n0")))
	c.start("n0", nil)
	c.grown(1)
	c.agree(func(s *State) bool { return s.find("demo") != nil })
	require.Greater(t, c.nodes["n0"].consensus.raft.CurrentTerm(), before)
}

// TestFlippedBytes: whatever byte of a log is another one, a coordinator starts and leads.
func TestFlippedBytes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	require.NoError(t, c.client().Create(c.ctx(), demo()))
	log := closed(t, c, "n0")
	whole, err := os.ReadFile(log)
	require.NoError(t, err)
	var used []int
	for i, b := range whole {
		if b != 0 {
			used = append(used, i)
		}
	}
	r, aside := random.Of(1, random.Test), 0
	for range 12 {
		at := used[r.IntN(len(used))]
		dir := t.TempDir()
		damaged := append([]byte(nil), whole...)
		damaged[at] ^= byte(1 + r.IntN(255))
		require.NoError(t, os.WriteFile(filepath.Join(dir, logFile), damaged, 0o600))
		node, err := Start(context.Background(), Config{ID: "n0", Group: "alone", NATS: c.connect(), DataDir: dir})
		require.NoError(t, err, "byte %d", at)
		_, err = api.Dial(c.connect(), "alone").Status(c.ctx())
		require.NoError(t, err, "byte %d", at)
		require.NoError(t, node.Close())
		kept, err := filepath.Glob(filepath.Join(dir, "damaged-*"))
		require.NoError(t, err)
		aside += len(kept)
	}
	t.Log(aside, "of 12 logs were set aside")
	require.Positive(t, aside)
}

// TestRescue: two of three nodes lose their data at once, and none of them can lead. The third begins the group anew, with
// what it knows, and the others join it.
func TestRescue(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	require.NoError(t, c.client().Create(c.ctx(), demo()))
	c.agree(func(s *State) bool { return s.find("demo") != nil })
	for _, lost := range []string{"n1", "n2"} {
		c.crash(lost)
	}
	for _, lost := range []string{"n1", "n2"} {
		c.dirs[lost] = t.TempDir()
		c.start(lost, nil)
	}
	require.ErrorIs(t, <-c.nodes["n0"].Failed(), ErrRescue)
	c.crash("n0")
	c.rescue = true
	c.start("n0", nil)
	c.grown(3)
	c.agree(func(s *State) bool { return s.find("demo") != nil })
}

// TestAFullDisk: a coordinator that cannot write says so to whoever looks for a leader.
func TestAFullDisk(t *testing.T) {
	t.Parallel()
	s, err := openStore(t.TempDir(), false, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, s.stable.SetUint64([]byte("k"), 1))
	require.Empty(t, s.fault())
	require.NoError(t, s.Close())
	require.Error(t, s.stable.SetUint64([]byte("k"), 1))
	require.Contains(t, s.fault(), "it cannot write its log: database not open")
	written := make(chan error)
	go func() { written <- s.stable.SetUint64([]byte(currentTerm), 1) }()
	select {
	case <-written:
		require.Fail(t, "raft would go on with a term that is not written, or panic")
	case <-time.After(3 * retryTerm):
	}
	s.disk.ending.Store(true)
	require.NoError(t, <-written, "a node that ends does not wait")

	c := newCluster(t, 2)
	c.crash("n1")
	<-leaves(c.nodes["n0"])
	c.nodes["n0"].consensus.store.disk.fault.Store(&fault{"it cannot write its log: no space left on device", time.Now()})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = c.client().Status(ctx)
	require.ErrorContains(t, err, "no coordinator of group test leads: n0 says that it cannot write its log: no space left on device")
}
