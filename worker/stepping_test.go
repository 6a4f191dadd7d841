package worker

import (
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
)

// A worker dies at a frame of training or of the test, for which the best model has taken the place of the last, and the other one finishes.
func TestTheTestStageSurvivesAWorker(t *testing.T) {
	testenv.Long(t) // make chaos runs it with the race detector
	t.Parallel()
	r, dir := parse(t, "data.protocol=both", "train.steps=3", "train.eval_every_steps=1", "optimizer.lr=1e-3", "optimizer.average=0.5"), lit(t).Root
	var want *scoring.Result
	for frames, died := int32(math.MaxInt32), true; died; frames += stride(19) {
		c, out := newCluster(t, 1, patient), t.TempDir()
		c.create("run", r, 2)
		ctx, die := context.WithCancel(context.Background())
		config := func(name string, frames int32) Config {
			cfg := c.config("run", name, r, out)
			set, plan, err := new(split.Opener).Open(t.Context(), split.Source{Data: dir}, r)
			require.NoError(t, err)
			cfg.Data, cfg.Plan, cfg.Engine, cfg.Connect = set, plan, gorgonia.New(), dieAfter(frames, die, cfg.Connect)
			return cfg
		}
		first, second := start(ctx, config("w0", frames)), start(context.Background(), config("w1", math.MaxInt32))
		require.NoError(t, (<-second).err)
		died = (<-first).err != nil
		die()
		got, err := rundir.ReadResult(out)
		require.NoError(t, err)
		if want == nil {
			require.Less(t, got.Best.Step, got.Steps, "or no model would be loaded")
			want, frames, died = got, 3, true
		}
		require.Equal(t, want.ParameterHash, got.ParameterHash, frames)
		require.Equal(t, want.Test, got.Test, frames)
		require.Equal(t, want.Tested, got.Tested, frames)
	}
}
