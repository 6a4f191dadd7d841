package command

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Only a run that could have mixed, and whose recall fell, is told to.
func TestMixingMayHelp(t *testing.T) {
	parse := func(text string) *recipe.Recipe {
		r, err := recipe.Parse("test", []byte(text), nil)
		require.NoError(t, err)
		return r
	}
	const kept = "model: {pretrained: facebook/dinov2-small, features: keep}\n"
	at := func(recall float64) *scoring.Evaluation {
		return &scoring.Evaluation{Metrics: retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: recall}}}}
	}
	mixingMayHelp := func(r *recipe.Recipe, fell float64) bool {
		return summary.Source{Recipe: r, Result: &scoring.Result{Best: at(0.9), Final: at(0.9 - fell)}}.MixupMayHelp()
	}
	require.True(t, mixingMayHelp(parse(kept), 0.016))
	require.False(t, mixingMayHelp(parse(kept), 0.002))
	require.False(t, mixingMayHelp(parse(kept+"mix: {level: embed}"), 0.016))
	require.False(t, mixingMayHelp(parse(kept+"loss: {form: triplet}"), 0.016), "has no mixes")
	require.False(t, mixingMayHelp(parse("name: plain"), 0.016), "trains all layers")
}
