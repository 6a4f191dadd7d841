package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// A checkpoint has the state of its own step, although the next steps have changed that while it was written.
func TestACheckpointIsWrittenFromACopy(t *testing.T) {
	t.Parallel()
	train := func(steps int) (out string, result *scoring.Result) {
		r := parse(t, "train.checkpoint_every_steps=4", "train.keep=9", "schedule.name=constant", "optimizer.ema_decay=0.9", fmt.Sprint("train.steps=", steps))
		c, out := newCluster(t, 1, patient), filepath.Join(t.TempDir(), "out")
		c.create("run", r, 1)
		require.NoError(t, (<-start(context.Background(), c.config("run", "w0", r, out))).err)
		_, result = written(t, out)
		waitFor(t, c, func(s api.RunStatus) bool { return s.Checkpoint != nil && s.Checkpoint.Hash == result.ParameterHash })
		return out, result
	}
	long, _ := train(12)
	_, short := train(8)
	want, err := checkpoint.Verify(short.Checkpoint)
	require.NoError(t, err)
	got, err := checkpoint.Verify(filepath.Join(rundir.Checkpoints(long), filepath.Base(short.Checkpoint)))
	require.NoError(t, err)
	for _, name := range []string{"model.safetensors", "optimizer.safetensors"} {
		require.NotZero(t, want.Files[name].Bytes)
		require.Equal(t, want.Files[name], got.Files[name], name)
	}
}

// A checkpoint that fails in the background sounds the alarm, is not committed, and is made up for.
func TestACheckpointThatFailsInTheBackground(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.eval_every_steps=5", "train.checkpoint_every_steps=4")
	want, wantResult := undisturbed(t, r)
	c, out := newCluster(t, 1, patient), filepath.Join(t.TempDir(), "out")
	c.create("run", r, 1)
	cfg := c.config("run", "w0", r, out)
	cfg.OnStep = func(s run.Step, _ scoring.Loss) {
		if s == 1 { // a file in its place: not even root can write there
			assert.NoError(t, os.WriteFile(rundir.Checkpoints(out), nil, 0o644))
		}
	}
	done := start(context.Background(), cfg)
	waitFor(t, c, func(s api.RunStatus) bool {
		assert.Nil(t, s.Checkpoint)
		return s.Step == 20 && len(s.Members) == 1 && s.Members[0].Progress.Fault != ""
	})
	require.NoError(t, os.Remove(rundir.Checkpoints(out)))
	require.NoError(t, (<-done).err)
	got, gotResult := written(t, out)
	requireSameRun(t, want, got, wantResult, gotResult)
	step, _ := stored(t, rundir.Checkpoints(out))
	require.EqualValues(t, 20, step)
}
