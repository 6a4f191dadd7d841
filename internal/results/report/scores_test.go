package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestScoresAreNamedAfterTheModelThatIsKept(t *testing.T) {
	first, last := &scoring.Evaluation{Margin: 0.05}, &scoring.Evaluation{Step: 6}
	result := &scoring.Result{Untrained: first, Best: first, Final: last, Test: &retrieval.Metrics{}, Tested: &scoring.Tested{Validated: true}}
	runs := []Ran{{Name: "contrastive", Recipe: &recipe.Recipe{Model: recipe.Model{Pretrained: "runs/a"}}, result: result}}
	require.Equal(t, "earlier run (best)", ResultTable(runs, output.ScriptTerms)[1][0])
	require.Equal(t, "earlier run", TestTable(runs, output.ScriptTerms)[1][0])
	first.Margin = 0
	require.Equal(t, "pretrained", TestTable(runs, output.ScriptTerms)[1][0])
	result.Best = last
	require.Equal(t, "contrastive", TestTable(runs, output.ScriptTerms)[1][0])
}
