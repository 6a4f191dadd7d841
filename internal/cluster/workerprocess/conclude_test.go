package workerprocess

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestTheLoggedScoresAreOverSeenAndUnseenClasses(t *testing.T) {
	metrics := func(queries int, score float64) *retrieval.Metrics {
		return &retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: score}}, MAPAtR: score / 2, Queries: queries}
	}
	final := &scoring.Evaluation{Step: 4, Metrics: *metrics(20, 0.6), Known: metrics(10, 0.8), New: metrics(10, 0.4)}
	got := loggedScores(recipe.Default(), &scoring.Result{Finished: true, Final: final})
	require.Equal(t, []any{"images", scoring.OnTest, "Recall@1", 0.6, "MAP@R", 0.3}, got)
}
