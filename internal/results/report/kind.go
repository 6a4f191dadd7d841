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

// kind returns the kind of images that a run evaluates while it trains.
func (r *Run) kind() string      { return summary.EvaluatedImages(r.Recipe, r.Result, r.Validates) }
func (r StoredRun) kind() string { return summary.EvaluatedImages(r.Recipe, r.result, r.Validates) }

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

// view says which evaluations of the finished runs a table averages and compares.
type view int

const (
	ownEvaluations view = iota // The evaluations during training, for a table whose runs all evaluate the same kind of images.
	bestOnTest                 // The test stage, which scores the best model.
	onlyTest                   // Whichever of the two is on test images, the one kind that runs of different kinds can have in common.
)

// viewedScores has the evaluations of a run's last and best model in a view. They are nil if the run has no such scores.
type viewedScores struct {
	last, best *scoring.Evaluation
	file       string // the file with the per-query scores of last
}

// of returns the scores of a finished run in the view.
func (v view) of(r *Run) viewedScores {
	switch {
	case v == bestOnTest, v == onlyTest && r.kind() == onValidation:
		test := r.Result.TestScores()
		return viewedScores{test, test, rundir.TestedQueries}
	// The run has scored only its training images.
	case v == onlyTest && r.kind() != onTest:
		return viewedScores{}
	case summary.Source{Result: r.Result}.HasNoScore():
		return viewedScores{}
	}
	return viewedScores{r.Result.Final, r.Result.Best, rundir.EvaluatedQueries}
}

// nameKinds adds to each run's name which images it evaluates, if the runs differ in that. A page needs this, because their
// curves share a chart.
func nameKinds(runs []StoredRun) []StoredRun {
	if !slices.ContainsFunc(runs, func(r StoredRun) bool { return r.kind() != runs[0].kind() }) {
		return runs
	}
	named := slices.Clone(runs)
	for i, r := range named {
		named[i].Name += " (" + r.kind() + " images)"
	}
	return named
}
