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
	runs := []StoredRun{{Name: "contrastive", Recipe: &recipe.Recipe{Model: recipe.Model{Pretrained: "runs/a"}}, result: result}}
	require.Equal(t, "earlier run (best)", ResultTable(runs, output.ScriptTerms).Rows[0].Title)
	require.Equal(t, "earlier run", TestTable(runs, output.ScriptTerms).Rows[0].Title)
	first.Margin = 0
	require.Equal(t, "pretrained", TestTable(runs, output.ScriptTerms).Rows[0].Title)
	result.Best = last
	require.Equal(t, "contrastive", TestTable(runs, output.ScriptTerms).Rows[0].Title)
}

func TestRecallsThatAreFullInEveryRowAreLeftOut(t *testing.T) {
	row := func(values ...float64) (r ScoreRow) {
		for i, value := range values {
			r.Metrics.Recall = append(r.Metrics.Recall, retrieval.RecallAt{K: 1 << i, Value: value})
		}
		return r
	}
	first := row(1, 1, 1, 1)
	table := ScoreTable{first.Metrics, []ScoreRow{first, row(1, fullRecall, 0.9994, 1)}}
	require.Equal(t, "100.0", Percent(fullRecall))
	require.Equal(t, []string{"", "R@1", "R@4", "MAP@R"}, table.Telling()[0][:4])
	require.Equal(t, []string{"", "100.0", "99.9"}, table.Telling()[2][:3])
	table.Rows = append(table.Rows, row(1))
	require.Equal(t, table.Cells(), table.Telling(), "a row has other columns")
}
