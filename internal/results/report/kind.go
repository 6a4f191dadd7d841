package report

import (
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// The kinds of images that a run evaluates while it trains. Scores of different kinds never share a column.
const (
	onTest       = scoring.OnTest
	onValidation = scoring.OnValidation
	onTraining   = scoring.OnTraining
)

func (r *Run) kind() string { return summary.EvaluatedImages(r.Recipe, r.Result, r.Validates) }
func (r Ran) kind() string  { return summary.EvaluatedImages(r.Recipe, r.result, r.Validates) }

// kinds returns the kinds of images that the finished runs of a table evaluate.
func kinds(rows []*Row) (all []string) {
	for _, row := range rows {
		for _, r := range row.Runs {
			if r.State == Finished && !slices.Contains(all, r.kind()) {
				all = append(all, r.kind())
			}
		}
	}
	return all
}

// shown has the evaluations of a run's last and best model that a row of the table averages. They are nil if the run has no
// scores on the table's kind of images.
type shown struct {
	last, best *scoring.Evaluation
	file       string // the file with the per-query scores of last
}

// view chooses the scores of a finished run.
type view func(*Run) shown

// evaluations is the view of a table whose runs all evaluate the same kind of images.
func evaluations(r *Run) shown {
	// A run on a catalogue without test images has no queries.
	if (summary.Source{Result: r.Result}).Unscored() {
		return shown{}
	}
	return shown{r.Result.Final, r.Result.Best, rundir.EvaluatedQueries}
}

// bestOnTest is the view of the test stage, which scores the best model.
func bestOnTest(r *Run) shown {
	test := r.Result.TestScores()
	return shown{test, test, rundir.TestedQueries}
}

// onlyTest is the view of a table whose runs evaluate different kinds of images. It shows only scores on test images, the one
// kind that the runs can have in common.
func onlyTest(r *Run) shown {
	switch r.kind() {
	case onTest:
		return evaluations(r)
	case onValidation:
		return bestOnTest(r)
	}
	return shown{}
}

// nameKinds adds to each run's name which images it evaluates, if the runs differ in that. A page needs this, because their
// curves share a chart.
func nameKinds(runs []Ran) []Ran {
	if !slices.ContainsFunc(runs, func(r Ran) bool { return r.kind() != runs[0].kind() }) {
		return runs
	}
	named := slices.Clone(runs)
	for i, r := range named {
		named[i].Name += " (" + r.kind() + " images)"
	}
	return named
}
