package report

import (
	"cmp"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// This file turns the Rows of a sweep, which hold its runs, into a Table of figures, with a tableRow for each Row and a tableRun for each
// Run. A row has two sets of scores: those of its runs' last evaluations (Recall, MAPAtR), and those of the models that they deliver
// (Delivered). A view (kind.go) says which of a run's evaluations count for the first set.
// The "first row", with which others are compared, is the one that referenceRow returns.

// Table has the results of a sweep so far, and is the object that sweep --json prints. Its other outputs show the Delivered
// scores of its rows.
type Table struct {
	Seeds int `json:"seeds"` // the number of runs of a row
	// ScoresOf names the images on which the rows' Recall and MAPAtR were measured: test, validation or training. DeliveredScoresOf
	// does the same for their Delivered scores. Both are empty until a run has finished.
	ScoresOf          string `json:"scores_of,omitempty"`
	DeliveredScoresOf string `json:"delivered_scores_of,omitempty"`
	// SelectedOnTest says that the test images have chosen a checkpoint in at least one row.
	SelectedOnTest bool       `json:"selected_on_test"`
	Rows           []tableRow `json:"rows"`
	// Comparison compares the best row with the second best. BestBy names the images whose Recall@1 has ranked the rows.
	Comparison *scoring.Comparison `json:"comparison,omitempty"`
	BestBy     string              `json:"best_by,omitempty"`
	Result     string              `json:"result"` // the verdict in words

	// sources has the Row from which each of Rows was made, at the same index.
	sources      []*Row
	saveWarnings []string // warnings about the files that Save has not written
}

// tableRow is a recipe at a point of the grid. Its figures are means over its finished runs, and absent if there are none.
// Recall and MAPAtR come from the last evaluation. If that was on validation images while other rows have test scores, they are
// the test scores of the best models instead.
type tableRow struct {
	Name            string            `json:"name"`
	Recipe          string            `json:"recipe"`             // the recipe's file
	Settings        map[string]string `json:"settings,omitempty"` // the row's point of the grid
	Steps           int64             `json:"steps"`
	Finished        int               `json:"finished"` // Finished and Failed count runs.
	Failed          int               `json:"failed"`
	Recall          []recallFigure    `json:"recall,omitempty"`
	MAPAtR          *figure           `json:"map_at_r,omitempty"`
	BestRecallAt1   *figure           `json:"best_recall_at_1,omitempty"`
	TestRecallAt1   *figure           `json:"test_recall_at_1,omitempty"` // test score of the best models, if the other figures are validation scores
	ImagesPerSecond *figure           `json:"images_per_second,omitempty"`
	// Delivered is absent if the row has no scores on the images of the table.
	Delivered *delivered `json:"delivered,omitempty"`
	// SelectedOnTest says that the test images have chosen the checkpoint of any of its runs, whose test scores are then optimistic.
	SelectedOnTest bool `json:"selected_on_test"`
	Best           bool `json:"best,omitempty"`
	// Comparison compares the row's delivered models with those of the first row, or of the paper's baseline with the same loss.
	Comparison *scoring.Comparison `json:"comparison,omitempty"`
	// Difference compares the row's last evaluations with the first row's. TestDifference does so for TestRecallAt1.
	Difference     *scoring.Difference `json:"difference,omitempty"`
	TestDifference *scoring.Difference `json:"test_difference,omitempty"`
	// Published pairs the recalls in the recipe's source paper with the measured ones, and Method describes the model for that
	// comparison. Gain is what mixup adds to the Recall@1 of the row's baseline.
	Published []publishedRecall `json:"published,omitempty"`
	Method    *method           `json:"method,omitempty"`
	Gain      *gain             `json:"gain,omitempty"`
	Warnings  []string          `json:"warnings,omitempty"`
	Runs      []tableRun        `json:"runs"`

	ofPaper    bool // The row has a baseline, or is the baseline of another row.
	unfinished bool // Delivered includes the scores so far of an unfinished run.

	mismatches []string            // those of Warnings that say in what else the row differs from another
	averaged   []retrieval.Metrics // the scores of the runs that Recall and MAPAtR average
}

// figure is a mean over seeds. Deviation is the standard deviation with divisor n-1, absent for
// one seed.
type figure struct {
	Mean      float64  `json:"mean"`
	Deviation *float64 `json:"deviation,omitempty"`
}

// recallFigure is the figure of Recall@K.
type recallFigure struct {
	K int `json:"k"`
	figure
}

// tableRun is one run of a tableRow. Only a finished run has the fields from ParameterHash on.
type tableRun struct {
	Seed            uint64             `json:"seed"`
	Folder          string             `json:"folder"`
	State           string             `json:"state"`
	Error           string             `json:"error,omitempty"`
	RecipeHash      string             `json:"recipe_hash"`
	ParameterHash   string             `json:"parameter_hash,omitempty"` // hash of the last checkpoint
	Final           *retrieval.Metrics `json:"final,omitempty"`          // scores of the last evaluation
	Test            *retrieval.Metrics `json:"test,omitempty"`           // test scores of the best model
	BestRecallAt1   *float64           `json:"best_recall_at_1,omitempty"`
	ImagesPerSecond float64            `json:"images_per_second,omitempty"`
}

// Tabulate computes the figures of rows, and their differences from the first.
func Tabulate(rows []*Row) *Table { return new(Memo).Tabulate(rows) }

// Tabulate is the function Tabulate, with cached comparisons. The finished runs of the rows must not change between calls.
func (m *Memo) Tabulate(rows []*Row) *Table {
	// The delivered scores are those of the test images if any row has such scores, or else of the validation or the training images.
	t := &Table{sources: rows, DeliveredScoresOf: deliveredImages(rows...)}
	// The runs evaluate test, validation or training images while they train. If they differ in that, only test scores can be compared.
	chosenView := ownEvaluations
	switch imageKinds := kinds(rows); {
	case len(imageKinds) == 1:
		t.ScoresOf = imageKinds[0]
	case len(imageKinds) > 1:
		t.ScoresOf = onTest
		chosenView = onlyTest
	}
	for _, row := range rows {
		out := tabulateRow(row, chosenView)
		// A run counts for the delivered scores only if it was scored on the same kind of images as the table.
		out.addDelivered(scoredOn(t.DeliveredScoresOf, row.Runs))
		m.addDifferences(&out, row, rows, chosenView)
		// The warnings say why a comparison may mislead. The row may differ from the first in more than was intended (mismatches), lack
		// final scores on the table's images (scoreWarnings), or have runs that began with different defaults (seedWarnings).
		out.mismatches = mismatchWarnings(row, referenceRow(rows))
		out.Warnings = slices.Concat(out.Warnings, scoreWarnings(row, t.DeliveredScoresOf), out.mismatches, seedWarnings(row))
		t.SelectedOnTest = t.SelectedOnTest || out.SelectedOnTest
		t.Seeds = len(row.Runs)
		t.Rows = append(t.Rows, out)
	}
	// These need all rows. They mark the rows of the paper, describe the models with published scores, and choose the best row.
	// conclude also sets Comparison, BestBy and Result.
	t.markPapersRows()
	t.addMethods()
	t.conclude(m)
	return t
}

// addDelivered gives a row the scores of the models that its scored runs deliver.
func (out *tableRow) addDelivered(scoredRuns []*Run) {
	out.Delivered = averageDelivered(scoredRuns)
	out.SelectedOnTest = slices.ContainsFunc(scoredRuns, func(r *Run) bool { return r.Result.SelectedOnTest(r.Recipe) })
	out.unfinished = slices.ContainsFunc(scoredRuns, func(r *Run) bool { return !r.Result.Ended() })
}

// addDifferences compares a row with others of rows, and stores the results in out. Gain and Comparison are against the row's
// baseline, and the differences always against the first row.
func (m *Memo) addDifferences(out *tableRow, row *Row, rows []*Row, chosenView view) {
	out.Gain = m.gainOf(row)
	var againstBase contest // the comparisons of Recall@1 and MAP@R; both stay nil for a row that is its own base
	if base := baseOf(row, rows); base != row {
		againstBase = m.compare(base, row)
	}
	out.Comparison = againstBase.recallAt1
	if out.Delivered != nil {
		out.Delivered.MAPAtRComparison = againstBase.mapAtR
	}
	first := referenceRow(rows)
	if row == first {
		return
	}
	out.Difference = m.difference(first, row, chosenView)
	if out.TestRecallAt1 != nil {
		out.TestDifference = m.difference(first, row, bestOnTest) // That view has the test scores of the best models.
	}
}

// baseOf returns the row with which a row is compared: its baseline in the paper, or the first.
func baseOf(row *Row, rows []*Row) *Row { return cmp.Or(row.Baseline, referenceRow(rows)) }

// referenceRow returns the row that counts as the first. Rows whose runs have all failed are passed over, unless there are no others.
func referenceRow(rows []*Row) (first *Row) {
	for _, row := range rows {
		if slices.ContainsFunc(row.Runs, func(r *Run) bool { return r.State != Failed }) {
			return row
		}
		first = cmp.Or(first, row)
	}
	return first
}

// tabulateRow lists the runs of a row, and averages the evaluations that the view chooses from the finished ones.
func tabulateRow(row *Row, chosenView view) tableRow {
	out := tableRow{
		Name: row.Name, Recipe: row.File, Steps: row.Steps,
		Published: besidePublished(row), Warnings: slices.Clone(row.Warnings),
	}
	for _, setting := range row.Point {
		if out.Settings == nil {
			out.Settings = map[string]string{}
		}
		out.Settings[setting.Key] = setting.Value
	}
	var lastScores, bestScores, testScores []retrieval.Metrics
	var speeds []float64
	for _, r := range row.Runs {
		out.Runs = append(out.Runs, newTableRun(r))
		if r.State == Failed {
			out.Failed++
		}
		if r.State != Finished {
			continue
		}
		out.Finished++
		speeds = append(speeds, r.Result.ImagesPerSecond)
		// A run that evaluates validation images while it trains has separate test scores, those of its best model.
		if r.Result.Test != nil && r.kind() == onValidation {
			testScores = append(testScores, *r.Result.Test)
		}
		evaluations := chosenView.of(r) // the run's last and best evaluation in this view; either may be nil
		if evaluations.last != nil {
			lastScores = append(lastScores, evaluations.last.Metrics)
		}
		if evaluations.best != nil {
			bestScores = append(bestScores, evaluations.best.Metrics)
		}
	}
	out.averaged = lastScores
	// The first run's recipe says for which K there are recalls. Every row has at least one run.
	for _, k := range row.Runs[0].Recipe.Eval.Recall {
		if f := figureOf(recalls(lastScores, k)); f != nil {
			out.Recall = append(out.Recall, recallFigure{k, *f})
		}
	}
	var mapsAtR []float64
	for _, metrics := range lastScores {
		mapsAtR = append(mapsAtR, metrics.MAPAtR)
	}
	out.MAPAtR = figureOf(mapsAtR)
	out.BestRecallAt1 = figureOf(recalls(bestScores, 1))
	out.TestRecallAt1 = figureOf(recalls(testScores, 1))
	out.ImagesPerSecond = figureOf(speeds)
	return out
}

// newTableRun describes a run, with its scores if it is finished.
func newTableRun(r *Run) tableRun {
	// Place is the run's address if Out is only a local copy of it, and empty otherwise.
	out := tableRun{Seed: r.Seed, Folder: cmp.Or(r.Place, r.Out), State: r.State, Error: r.Failure, RecipeHash: r.Recipe.Hash()}
	if r.State != Finished {
		return out
	}
	out.ParameterHash, out.ImagesPerSecond = r.Result.ParameterHash, r.Result.ImagesPerSecond
	out.Test = r.Result.Test
	if e := r.Result.Final; e != nil {
		out.Final = &e.Metrics
	}
	if e := r.Result.Best; e != nil {
		if recall, ok := e.Metrics.RecallAt(1); ok {
			out.BestRecallAt1 = &recall
		}
	}
	return out
}

// recalls returns the values of Recall@k, from the metrics that have measured it.
func recalls(metrics []retrieval.Metrics, k int) (values []float64) {
	for _, m := range metrics {
		if x, ok := m.RecallAt(k); ok {
			values = append(values, x)
		}
	}
	return values
}

// figureOf returns the mean and the standard deviation of values, or nil if there are none.
func figureOf(values []float64) *figure {
	switch len(values) {
	case 0:
		return nil
	case 1:
		return &figure{Mean: values[0]}
	}
	mean, deviation := stat.MeanStdDev(values, nil)
	return &figure{Mean: mean, Deviation: &deviation}
}

// Failed returns the number of failed runs.
func (t *Table) Failed() (n int) {
	for _, r := range t.Rows {
		n += r.Failed
	}
	return n
}

// recallAt returns the figure of Recall@k, or nil if all lacks it.
func recallAt(all []recallFigure, k int) *figure {
	for i := range all {
		if all[i].K == k {
			return &all[i].figure
		}
	}
	return nil
}
