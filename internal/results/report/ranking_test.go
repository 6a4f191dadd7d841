package report

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// rowWith is a finished run whose best and last models have these scores on 400 test queries.
func rowWith(name string, best, last float64) *Row {
	scored := func(step run.Step, recall float64) *scoring.Evaluation {
		m := retrieval.Metrics{Queries: 400, Recall: []retrieval.RecallAt{{K: 1, Value: recall}}}
		return &scoring.Evaluation{Step: step, Images: onTest, Metrics: m}
	}
	result := &scoring.Result{Finished: true, Best: scored(5, best), Final: scored(10, last)}
	return &Row{Name: name, Runs: []*Run{{State: Finished, Recipe: selecting(), Result: result}}}
}

func TestARankingIsOfTheDeliveredModels(t *testing.T) {
	r := Tabulate([]*Row{rowWith("a", 0.5, 0.5), rowWith("b", 0.7, 0.4)}).Ranking()
	require.Equal(t, "70.0", r.MainCells[2][1])
	require.Contains(t, r.Verdict, "b leads a by 20.0 points of Recall@1, with a standard error of 3.4.")

	r = Tabulate([]*Row{rowWith("a", 0.5, 0.5), rowWith("b", 0.56, 0.56)}).Ranking()
	require.Contains(t, r.Verdict, "b and a are level", "1.7 standard errors")
}

// warningsOf returns the notes of a table that a terminal shows.
func warningsOf(table *Table) (clauses []string) {
	for _, note := range table.Ranking().Notes {
		if note.Warning != "" {
			clauses = append(clauses, note.Warning)
		}
	}
	return clauses
}

func TestATerminalAndAPipeShowTheSameCells(t *testing.T) {
	r := Tabulate([]*Row{scoredRow(t, "a", onValidation, scores{8, 1, 5}, scores{9, 3, 6}), scoredRow(t, "b", onValidation, scores{7, 2, 4})}).Ranking()
	pipeTitles := map[string]string{"Recall@1": "R@1", "SE": "SE(R@1)", "val. R@1": "validation R@1", "SE(Δ)": "SE(ΔR@1)"}
	require.Len(t, r.MainCells[0], 7)
	for _, title := range r.MainCells[0] {
		require.Equal(t, columnOf(r.Cells, cmp.Or(pipeTitles[title], title)), columnOf(r.MainCells, title), title)
	}
}

func TestAMismatchIsOneWarningAfterAFirstRowThatHasFailed(t *testing.T) {
	table := Tabulate([]*Row{settledRow(t, "failed", -1), settledRow(t, "a", 0.1), settledRow(t, "b", 0.5, "model.batchnorm=live")})
	require.Equal(t, []string{
		"the row b also differs from a in batch norm (live instead of frozen)",
		"seed 1 of failed failed: out of a|b",
	}, warningsOf(table))
}

// The table of runs that evaluate different kinds of images has test scores, so their errors are over the test queries.
func TestErrorsAreOfTheScoresThatARowShows(t *testing.T) {
	validating := rowWith("validating", 0.9, 0.9)
	run := validating.Runs[0]
	run.Recipe.Eval.Recall = []int{10}
	run.Result.Final, run.Result.Best = nil, nil
	run.Result.Tested = &scoring.Tested{Validated: true}
	run.Result.Test = &retrieval.Metrics{Queries: 100, Recall: []retrieval.RecallAt{{K: 10, Value: 0.5}}}
	table := Tabulate([]*Row{rowWith("testing", 0.5, 0.5), validating, madeUp("failed", -1)})
	table.AddErrorBars()
	require.InDelta(t, 0.05, *table.Rows[1].Recall[0].Deviation, 1e-9)
}
