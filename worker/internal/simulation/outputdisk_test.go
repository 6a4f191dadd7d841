package simulation

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// share has the faults of the file system with the output folder, for all workers or for one.
type share struct{ slow, stalled, full until }

// slowAccess is what a slow share adds to each group of accesses.
const slowAccess = 400 * time.Millisecond

// mountShare returns the context of a worker whose output folder has the faults of the share and of its own mount.
func (c *cluster) mountShare(ctx context.Context, w *member) context.Context {
	return rundir.WithDiskFaults(ctx, func() error {
		delay := c.shareLatency + max(c.share.stalled.left(), w.mount.stalled.left())
		if c.share.slow.left() > 0 {
			delay += slowAccess
		}
		err := clock.Sleep(ctx, delay)
		if c.share.full.left() > 0 || w.mount.full.left() > 0 {
			return syscall.ENOSPC
		}
		return err
	})
}

// logged is the last step in the file steps.jsonl.
func (c *cluster) logged() int {
	text, err := os.ReadFile(rundir.JournalFile(c.output()))
	require.NoError(c.t, err)
	lines, err := rundir.ParseLines(text)
	require.NoError(c.t, err)
	return int(lines[len(lines)-1:].Records()[0].Step)
}

// The fault covers a regular write of the log, and then an evaluation with its checkpoint.
func TestNoStepWaitsForTheOutputFolder(t *testing.T) {
	data := images(t, 4, 2)
	for name, fault := range map[string]func(*share) *until{
		"slow":    func(s *share) *until { return &s.slow },
		"stalled": func(s *share) *until { return &s.stalled },
		"full":    func(s *share) *until { return &s.full },
	} {
		s := setup{set: sharded(2, "train.eval_every_steps=25"), minWorkers: 2, shard: time.Second}
		simulate(t, data, s, func(c *cluster) {
			c.begin(2)
			elapse(s.shard / 4)
			require.Equal(c.t, 2, c.logged(), "a line appears before the next step ends")
			fault(&c.share).extend(30 * time.Second)
			elapse(45 * time.Second)
			require.Less(c.t, c.longestPause(), s.shard+slowAccess/2, name)
			if name != "full" {
				require.Equal(c.t, 25, c.saved(), name)
			}
			c.await("the log", func() bool { return c.logged() == c.reached() })
		})
	}
}

func TestNoStepOfPartialFCWaitsForItsCheckpoint(t *testing.T) {
	set := []string{"loss.form=arcface", "mix.level=none", "loss.sample_rate=0.6", "train.steps=12", "train.checkpoint_every_steps=6"}
	s := setup{set: sharded(2, set...), minWorkers: 2, shard: time.Second}
	simulate(t, images(t, 12, 2), s, func(c *cluster) {
		c.begin(2)
		c.share.stalled.extend(7 * time.Second)
		c.await("the checkpoint", func() bool { return c.saved() == 6 })
		require.Greater(c.t, c.reached(), 7)
	})
}

func TestASlowFolderGetsEveryCheckpointOfTheRecipe(t *testing.T) {
	set := []string{"train.steps=6", "train.checkpoint_every_steps=1", "train.keep=9"}
	simulate(t, images(t, 4, 2), setup{set: set, minWorkers: 1, shareLatency: slowAccess}, func(c *cluster) {
		c.begin(0)
		c.await("the end of the run", c.allEnded)
		saved, err := os.ReadDir(rundir.Checkpoints(c.output()))
		require.NoError(c.t, err)
		require.Len(c.t, saved, 6)
	})
}

// Timed checkpoints are due throughout.
func TestRank0YieldsIfItsMountHangs(t *testing.T) {
	testenv.Long(t)
	s := setup{set: sharded(2), minWorkers: 2, shard: 5 * time.Second, checkpointEvery: 20 * time.Second}
	simulate(t, images(t, 4, 2), s, func(c *cluster) {
		c.begin(1)
		c.ofRank(0).mount.stalled.extend(forever)
		c.await("a checkpoint", func() bool { return c.saved() > 0 })
		require.Less(c.t, c.longestPause(), s.shard+recovery)
	})
}
