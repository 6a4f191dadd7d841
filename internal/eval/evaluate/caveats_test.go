package evaluate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestCaveatsUseTheSingular(t *testing.T) {
	plan := &split.Plan{Protocol: recipe.ProtocolNew, Groups: []int32{0, 0}}
	plan.Test.Queries = append(plan.Test.Queries, 0, 1)
	require.Contains(t, fewGroups(plan)[0].clause, "are of 1 group, so")

	scores := &scoring.Evaluation{Metrics: retrieval.Metrics{Classes: 1}}
	require.Contains(t, imbalance(plan, scores)[0].clause, "only 1 unseen class was held out")

	effect := &scoring.Effect{Accepted: scoring.Rate{Of: 20, Classes: 1}}
	require.Contains(t, thresholdCaveats(effect)[0].clause, "of only 1 class, so")
	require.Contains(t, effect.String(), "from 1 held-out class.")
}
