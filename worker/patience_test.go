package worker

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// A run whose score no longer rises ends early, at the same step for any number of workers and also if it was stopped
// and resumed. If it began with pretrained weights, and they were the best, it keeps them.
func TestARunThatDoesNotImproveEndsEarly(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	with := func(set ...string) *recipe.Recipe { // the learning rate changes nothing
		return parse(t, append(set, "optimizer.lr=1e-30", "train.eval_every_steps=2", "train.patience=2")...)
	}
	_, want := trainWith(t, with(), 1)
	require.EqualValues(t, 6, want.Steps, "the first evaluation is that of step 2")
	_, got := trainWith(t, with(), 2)
	require.EqualValues(t, 6, got.Steps)

	out := t.TempDir()
	for _, r := range []*recipe.Recipe{with("train.steps=3"), with()} {
		c := newCluster(t, 1, patient)
		c.create("tiny", r, 1)
		require.NoError(t, (<-start(t.Context(), c.config("tiny", "w0", r, out))).err)
	}
	records, got := written(t, out)
	require.EqualValues(t, 6, got.Steps)
	require.Len(t, losses(records), 6)
	require.Equal(t, want.ParameterHash, got.ParameterHash)

	tuned := trainInto(t, gorgonia.New(), 1, with("model.pretrained="+out), 1)
	_, got = written(t, tuned)
	require.EqualValues(t, 4, got.Steps)
	require.Zero(t, got.Best.Step)
	best, _, err := checkpoint.Find(rundir.Best(tuned))
	require.NoError(t, err)
	require.Equal(t, "step-00000000", filepath.Base(best))
}
