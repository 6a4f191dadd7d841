package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/retrieval"
)

func TestMethodsStandBesideTheirPublishedScores(t *testing.T) {
	rows := []*Row{scoredRow(t, "a", onTest, scores{4, 3, 4}), scoredRow(t, "b", onTest, scores{7, 3, 7})}
	rows[0].Published = []retrieval.RecallAt{{K: 1, Value: 0.7955}, {K: 10, Value: 0.92}}
	rows[0].Fidelity, rows[0].Overridden = "approximate", []string{"train.steps"}
	for _, row := range rows {
		r := row.Runs[0].Recipe
		r.Model.Arch, r.Model.Dim, r.Data.Size, r.Eval.Recall = "resnet50", 512, 224, []int{1}
	}
	own := Percent(rows[0].Runs[0].Result.Test.Recall[0].Value)
	table := Tabulate(rows)
	for title, want := range map[string][]string{
		"backbone": {"resnet50", "–"}, "dimensions": {"512", "–"}, "image size": {"224", "–"}, "settings": {"approximate", "–"},
		"R@1": {own, "70.0"}, "published R@1": {"79.55", "–"}, "R@10": nil, "published R@10": {"92.0", "–"},
	} {
		require.Equal(t, want, columnOf(table.Cells(), title), title)
	}
	require.Contains(t, table.Notes(), "a: the published scores are of other settings, since the sweep overrides train.steps")
	require.Equal(t, []string{"79.55", "–"}, columnOf(table.Ranking().MainCells, "paper"))

	rows[0].InBuiltInSweep, rows[1].InBuiltInSweep = true, true
	ranking := Tabulate(rows).Ranking()
	require.Equal(t, []string{"79.55", "–"}, columnOf(ranking.MainCells, "paper"))
	require.Equal(t, []string{"b", "resnet50", "512", "224", "–"}, ranking.Models[2])
}

func TestThePapersRowsKeepTheirGainsOnOtherData(t *testing.T) {
	rows := []*Row{scoredRow(t, "plain", onTest, scores{4, 3, 4}), scoredRow(t, "mixup", onTest, scores{7, 3, 7})}
	rows[0].InBuiltInSweep, rows[1].InBuiltInSweep, rows[1].Baseline = true, true, rows[0]
	table := Tabulate(rows)
	require.Nil(t, columnOf(table.Cells(), "backbone"))
	require.Nil(t, columnOf(table.Cells(), "published ΔR@1"))
	require.Equal(t, []string{"–", "+30.0"}, columnOf(table.Cells(), "ΔR@1"))
	require.Contains(t, table.Result, "Its mean gain")
	require.NotContains(t, table.Result, "in the paper")
}
