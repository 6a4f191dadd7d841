package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/run"
)

func TestARunThatSelectsNothingStoresOnlyItsLastModelAsBest(t *testing.T) {
	t.Parallel()
	s := &state{cfg: &Config{Recipe: parse(t, "eval.select_on_test=no")}, training: &method.Training{Total: 6, Evaluated: scoring.OnTest}}
	for step, defers := range map[run.Step]bool{2: true, 6: false} {
		s.best.BestAt = step
		require.Equal(t, defers, s.defersBest(), step)
	}
	s.best.BestAt = 2
	s.training.Evaluated = scoring.OnValidation
	require.False(t, s.defersBest(), "validation may select this model")
}

// The learning rate changes nothing, so all evaluations are equal, and the test images would select the first.
func TestTheTestImagesSelectOnlyIfTheRecipeAsks(t *testing.T) {
	t.Parallel()
	hashes := map[string]bool{}
	for key, delivered := range map[string]int64{"yes": 2, "no": 6} {
		r := parse(t, "optimizer.lr=1e-30", "train.steps=6", "train.eval_every_steps=2", "train.keep=1", "eval.select_on_test="+key)
		out := trainInto(t, gorgonia.New(), 1, r, 1)
		_, result := written(t, out)
		require.EqualValues(t, delivered, result.Best.Step, key)
		require.Equal(t, key == "yes", result.SelectedOnTest(r))
		_, m, _, err := rundir.Checkpoint(out)
		require.NoError(t, err)
		require.Equal(t, delivered, m.Step, key)
		hashes[result.ParameterHash] = true
	}
	require.Len(t, hashes, 1, "the key changes no step")
}
