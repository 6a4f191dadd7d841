package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
)

// The learning rate changes nothing, so the run ends for want of patience, and all evaluations see one network.
func TestEvaluationsBeforeTheLastTakeASampleOfTheQueries(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	set := []string{"optimizer.lr=1e-30", "train.eval_every_steps=2", "train.patience=2"}
	_, exact := trainWith(t, parse(t, set...), 1)
	_, one := trainWith(t, parse(t, append(set, "eval.queries=11")...), 1)
	_, three := trainWith(t, parse(t, append(set, "eval.queries=11")...), 3)
	for _, got := range []*scoring.Result{one, three} {
		require.Equal(t, exact.Steps, got.Steps)
		require.Equal(t, exact.Final.Metrics, got.Final.Metrics)
		require.Equal(t, 11, got.Untrained.Metrics.Queries)
		require.Equal(t, exact.Final.Metrics.Queries, got.Untrained.Metrics.SampledFrom)
		require.Equal(t, one.Untrained.Metrics, got.Final.Sample.Metrics, "the sample is fixed")
		require.Equal(t, exact.Best.Step, got.Best.Step)
	}
}
