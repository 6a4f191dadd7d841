package worker

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// blockFolder puts a file in the place of a folder.
func blockFolder(out string) error {
	return takePlace(out, func() error { return os.WriteFile(out, nil, 0o644) })
}

// restoreFolder brings back a folder that was moved away.
func restoreFolder(out string) error {
	return takePlace(out, func() error { return os.Rename(out+".away", out) })
}

// takePlace frees a path and puts something there. A write in the background can make a folder in between.
func takePlace(path string, put func() error) (err error) {
	for range 100 {
		_ = os.RemoveAll(path)
		if err = put(); err == nil {
			break
		}
	}
	return err
}

// TestAFolderThatCannotBeWritten: training goes on without the output folder, also through a change of
// rank 0; everybody can see why nothing is written; the log, the best network, the checkpoint and the result
// are made up for once the folder is back. The run ends only then.
func TestAFolderThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.eval_every_steps=5", "train.checkpoint_every_steps=4")
	want, wantResult := undisturbed(t, r)
	c, out := newCluster(t, 1, patient), filepath.Join(t.TempDir(), "out")
	c.create("run", r, 2)
	ctx, leave := context.WithCancel(context.Background())
	defer leave()
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	first.patience, second.patience = patience{unwritableOutput: time.Hour}, patience{unwritableOutput: time.Hour} // so that w0 is there at step 12
	first.OnStep = func(s run.Step, _ scoring.Loss) {
		switch s {
		case 3: // a file in its place: not even root can write there
			assert.NoError(t, os.Rename(out, out+".away"))
			assert.NoError(t, blockFolder(out))
		case 12:
			leave()
		}
	}
	a := start(ctx, first)
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 1 }) // so that w0 has rank 0
	b := start(context.Background(), second)
	require.ErrorIs(t, (<-a).err, context.Canceled)
	waitFor(t, c, func(s api.RunStatus) bool { // at the end of the run
		return s.Step == 20 && s.Phase == api.Running && len(s.Members) == 1 && s.Members[0].Progress.Fault != ""
	})
	require.NoError(t, restoreFolder(out))
	require.NoError(t, (<-b).err)

	got, gotResult := written(t, out)
	require.Equal(t, bare(want), bare(got))
	requireSameRun(t, want, got, wantResult, gotResult)
	step, _ := stored(t, rundir.Checkpoints(out))
	require.EqualValues(t, 20, step)
	step, _ = stored(t, rundir.Best(out))
	require.EqualValues(t, wantResult.Best.Step, step)
}

func TestAFolderThatCannotBeWrittenAtTheStart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	c, r := newCluster(t, 1, patient), parse(t)
	c.create("run", r, 1)
	cfg := c.config("run", "w0", r, filepath.Join(file, "out"))
	cfg.Logger = slog.New(slog.DiscardHandler)
	_, err := Run(context.Background(), cfg)
	require.ErrorContains(t, err, "cannot be written: free space there or choose another folder")
}

// TestAFolderThatRank0CannotWrite: another worker that can write it takes the place of rank 0, and writes the best network, too,
// though that was evaluated when rank 0 could not write it.
func TestAFolderThatRank0CannotWrite(t *testing.T) {
	testenv.LongConcurrent(t)
	t.Parallel()
	r := parse(t, "train.eval_every_steps=2", "train.checkpoint_every_steps=4")
	want, wantResult := undisturbed(t, r)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	mount := filepath.Join(t.TempDir(), "mount")
	require.NoError(t, os.Symlink(out, mount))
	first, second := c.config("run", "w0", r, mount), c.config("run", "w1", r, out)
	first.patience = patience{unwritableOutput: time.Millisecond}
	first.Logger = slog.New(onEvaluated{Handler: slog.DiscardHandler, step: wantResult.Best.Step, once: new(sync.Once), f: func() {
		assert.NoError(t, blockFolder(mount))
	}})
	a := start(context.Background(), first)
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 1 }) // so that w0 has rank 0
	b := start(context.Background(), second)
	require.NoError(t, (<-a).err)
	require.NoError(t, (<-b).err)
	got, gotResult := written(t, out)
	requireSameRun(t, want, got, wantResult, gotResult)
	step, _ := stored(t, rundir.Checkpoints(out))
	require.EqualValues(t, 20, step)
	step, _ = stored(t, rundir.Best(out))
	require.EqualValues(t, wantResult.Best.Step, step)
}

// The coordinator's log may be on the full disk too. Rank 0 trains on while its request to leave is unanswered.
func TestAFullDiskWithoutACoordinator(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), filepath.Join(t.TempDir(), "out")
	c.create("run", r, 2)
	var workers []<-chan outcome
	for _, name := range []string{"w0", "w1"} {
		cfg := c.config("run", name, r, out)
		cfg.patience = patience{unwritableOutput: time.Nanosecond, finishReply: time.Millisecond, result: time.Millisecond}
		cfg.OnStep = func(s run.Step, _ scoring.Loss) {
			switch {
			case name == "w0" && s == 3:
				assert.NoError(t, c.nodes[0].Close())
				assert.NoError(t, os.Rename(out, out+".away"))
				assert.NoError(t, blockFolder(out))
			case name == "w0" && s == 15:
				assert.NoError(t, restoreFolder(out))
			}
		}
		workers = append(workers, start(t.Context(), cfg))
		if name == "w0" { // so that it has rank 0
			waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 1 })
		}
	}
	requireUndisturbed(t, r, out, workers...)
}
