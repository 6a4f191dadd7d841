package job

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

func TestTheRefitEndsWithTheHeadThatValidationChose(t *testing.T) {
	r, err := recipe.Load("../../recipes/finetune.yaml", "model.arch=resnet18")
	require.NoError(t, err)
	plan := &split.Plan{Final: make([]int, 20)}
	plan.Test.Train = make([]int, 10)
	for best, want := range map[run.Step]bool{30: true, 29: false, 10: false} {
		own := Run{ID: "run", Recipe: r, Result: &scoring.Result{Steps: 30, Best: &scoring.Evaluation{Step: best}}}
		refit, err := own.refit(plan, nil)
		require.NoError(t, err)
		first, last := refit.Recipe.Whitening()
		require.True(t, first, "best step %d", best)
		require.Equal(t, want, last, "best step %d", best)
	}
}

func TestARefitThatHasBegunKeepsWhatItsReleaseDecided(t *testing.T) {
	plan := &split.Plan{Final: make([]int, 20)}
	plan.Test.Train = make([]int, 10)
	own := Run{ID: "run", Recipe: recipe.Default(), Result: &scoring.Result{Steps: 30, Best: &scoring.Evaluation{Step: 30}}}
	first, err := own.refit(plan, nil)
	require.NoError(t, err)
	require.Equal(t, "no", first.Recipe.Train.EvalInitial)
	first.Recipe.Train.EvalInitial = "yes"
	again, err := own.refit(plan, first.Recipe)
	require.NoError(t, err)
	require.Empty(t, again.Recipe.Changes(first.Recipe))
}

// The recipe of a refit passes on every threshold but 0.
func TestARefitGetsEveryThreshold(t *testing.T) {
	plan := &split.Plan{Final: make([]int, 20)}
	plan.Test.Train = make([]int, 10)
	for _, threshold := range []float64{-0.25, 0, 0.5} {
		best := &scoring.Evaluation{Step: 30, Threshold: &retrieval.OperatingPoint{Threshold: threshold}}
		own := Run{ID: "run", Recipe: recipe.Default(), Result: &scoring.Result{Steps: 30, Best: best, Refit: new(scoring.Result)}}
		refit, err := own.refit(plan, nil)
		require.NoError(t, err)
		require.Equal(t, threshold, refit.Recipe.Eval.Threshold)
		require.Equal(t, threshold == 0, own.Result.NeedsAmendment())
	}
}
