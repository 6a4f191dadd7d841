package scoring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// With 100 queries, a trained model must lead the pretrained one by 0.05 in the sum of Recall@1 and MAP@R.
func TestCheckpointsAreSelectedByRecallAndMAPAtR(t *testing.T) {
	best := func(scores ...[2]float64) run.Step {
		r := recipe.Default()
		r.Model.Pretrained = "any"
		s := Selection{Best: -1}
		for step, score := range scores {
			m := retrieval.Metrics{Queries: 100, MAPAtR: score[1], Recall: []retrieval.RecallAt{{K: 1, Value: score[0]}}}
			s.Offer(r, &Evaluation{Step: run.Step(step), Images: OnValidation, Metrics: m})
		}
		return s.BestAt
	}
	tied := [][2]float64{{1, 0.48}, {1, 0.9}, {1, 0.95}, {1, 0.95}}
	require.EqualValues(t, 2, best(tied...))
	require.EqualValues(t, 0, best([2]float64{0.6, 0.4}, [2]float64{0.62, 0.42}), "within the margin")
	require.EqualValues(t, 0, best([2]float64{0.6, 0.4}, [2]float64{0.5, 0.9}), "Recall@1 is clearly worse")
}
