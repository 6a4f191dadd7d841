package report

import (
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
	require.Equal(t, "70.0", r.Cells[2][1])
	require.Contains(t, r.Verdict, "b leads a by 20.0 points of Recall@1, with a standard error of 3.4.")

	r = Tabulate([]*Row{rowWith("a", 0.5, 0.5), rowWith("b", 0.56, 0.56)}).Ranking()
	require.Contains(t, r.Verdict, "b and a are level", "1.7 standard errors")
}
