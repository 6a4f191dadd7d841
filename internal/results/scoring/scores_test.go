package scoring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// Ten classes whose queries all hit or all miss are ten observations, not a thousand.
func TestTheStandardErrorCountsClassesAndGroups(t *testing.T) {
	for name, rows := range map[string]func(i int) (class int32, id int64){
		"classes": func(i int) (int32, int64) { return int32(i / 100), int64(i) },
		"groups":  func(i int) (int32, int64) { return int32(i % 4), int64(i / 100) },
	} {
		var queries retrieval.Rows
		var results []retrieval.Result
		for i := range 1000 {
			class, id := rows(i)
			queries.Labels, queries.IDs = append(queries.Labels, class), append(queries.IDs, id)
			results = append(results, retrieval.Result{Valid: true, FirstHit: int32(1 + i/500), AP: float32(1 - i/500)})
		}
		m := NewEvaluation(0, results, queries, 0, []int{1}).Metrics
		require.InDelta(t, 0.5/3, m.StandardError(), 1e-9, name) // the deviation of five ones and five zeros over the root of 10
		require.InDelta(t, 0.5/3, m.MAPAtRError, 1e-9, name)
	}
	require.Positive(t, NewRate([]Observation{{0, 0, 1}, {1, 1, 1}}).StandardError, "two hits prove little")
}

func TestAModelOfAnEarlierRunIsReplacedOnlyByABetterOne(t *testing.T) {
	r := recipe.Default()
	r.Model.Pretrained = "earlier"
	scored := func(step run.Step, recall, mapAtR float64) *Evaluation {
		return &Evaluation{Step: step, Images: OnValidation, Metrics: retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: recall}}, MAPAtR: mapAtR, Queries: 400}}
	}
	s, first := Selection{Best: -1}, scored(0, 0.6, 0.5)
	first.Margin = 0.03
	require.True(t, s.Offer(r, first))
	require.False(t, s.Offer(r, scored(1, 0.62, 0.5)), "within the margin")
	require.False(t, s.Offer(r, scored(2, 0.7, 0.4)), "MAP@R fell")
	require.True(t, s.Offer(r, scored(3, 0.64, 0.5)))
	require.True(t, s.Offer(r, scored(4, 0.65, 0.5)))
}

func TestRandomWeightsVetoNoModel(t *testing.T) {
	scored := func(step run.Step, known, fresh float64) *Evaluation {
		of := func(recall float64) *retrieval.Metrics {
			return &retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: recall}}, Queries: 100}
		}
		return &Evaluation{Step: step, Images: OnValidation, Metrics: *of((known + fresh) / 2), Known: of(known), New: of(fresh)}
	}
	s, r := Selection{Best: -1}, recipe.Default()
	require.False(t, s.Offer(r, scored(0, 0.13, 0.28)))
	require.True(t, s.Offer(r, scored(50, 0.69, 0.17)))
}

func TestASelectionThatWasStoredWithoutItsMeritKeepsItsBestModel(t *testing.T) {
	scored := func(step run.Step, recall float64) *Evaluation {
		return &Evaluation{Step: step, Images: OnValidation, Metrics: retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: recall}}, Queries: 100}}
	}
	s := Selection{Best: 0.8, BestAt: 10}
	s.RestoreMerit([]StepRecord{{Step: 10, Evaluation: scored(10, 0.8)}})
	require.False(t, s.Offer(recipe.Default(), scored(20, 0.5)))
	require.True(t, s.Offer(recipe.Default(), scored(30, 0.9)))
}
