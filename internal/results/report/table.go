package report

import (
	"cmp"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// Table has the results of a sweep so far, and is the object that sweep --json prints. Its other outputs show the Delivered
// scores of its rows.
type Table struct {
	Seeds int `json:"seeds"`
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

	// from has the Row from which each of Rows was made, at the same index.
	from   []*Row
	spared []string // warnings about the files that Save has not written
}

// tableRow is a recipe at a point of the grid. Its figures are means over its finished runs, and absent if there are none.
// Recall and MAPAtR come from the last evaluation. If that was on validation images while other rows have test scores, they are
// the test scores of the best models instead.
type tableRow struct {
	Name            string            `json:"name"`
	Recipe          string            `json:"recipe"`
	Settings        map[string]string `json:"settings,omitempty"`
	Steps           int64             `json:"steps"`
	Finished        int               `json:"finished"`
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
	Published      []publishedRecall   `json:"published,omitempty"`
	Method         *method             `json:"method,omitempty"`
	Gain           *gain               `json:"gain,omitempty"`
	Warnings       []string            `json:"warnings,omitempty"`
	Runs           []tableRun          `json:"runs"`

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

type recallFigure struct {
	K int `json:"k"`
	figure
}

// tableRun is one run.
type tableRun struct {
	Seed            uint64             `json:"seed"`
	Folder          string             `json:"folder"`
	State           string             `json:"state"`
	Error           string             `json:"error,omitempty"`
	RecipeHash      string             `json:"recipe_hash"`
	ParameterHash   string             `json:"parameter_hash,omitempty"` // hash of the last checkpoint
	Final           *retrieval.Metrics `json:"final,omitempty"`
	Test            *retrieval.Metrics `json:"test,omitempty"` // test scores of the best model
	BestRecallAt1   *float64           `json:"best_recall_at_1,omitempty"`
	ImagesPerSecond float64            `json:"images_per_second,omitempty"`
}

// Tabulate computes the figures of rows, and their differences from the first.
func Tabulate(rows []*Row) *Table { return new(Memo).Tabulate(rows) }

// Tabulate is the function Tabulate, with cached comparisons. The finished runs of the rows must not change between calls.
func (m *Memo) Tabulate(rows []*Row) *Table {
	t := &Table{from: rows, DeliveredScoresOf: deliveredImages(rows...)}
	// scores is the view that chooses which evaluations of a run the figures average, and name is its key in the cache.
	scores, name := evaluations, "evaluations"
	// evaluated lists the kinds of images (test, validation, training) that the runs evaluate while they train. If these differ, only
	// test scores can be compared.
	evaluated := kinds(rows)
	mixed := len(evaluated) > 1
	if mixed {
		t.ScoresOf = onTest
		scores, name = onlyTest, "only test"
	} else if len(evaluated) == 1 {
		t.ScoresOf = evaluated[0]
	}
	first := firstOf(rows)
	for _, row := range rows {
		out := tabulateRow(row, scores)
		out.Gain = m.gainOf(row)
		scored := scoredOn(t.DeliveredScoresOf, row.Runs)
		out.Delivered = deliveredBy(scored)
		out.SelectedOnTest = slices.ContainsFunc(scored, func(r *Run) bool { return r.Result.SelectedOnTest(r.Recipe) })
		out.unfinished = slices.ContainsFunc(scored, func(r *Run) bool { return !r.Result.Ended() })
		t.SelectedOnTest = t.SelectedOnTest || out.SelectedOnTest
		// Comparison is of the delivered models, against the row's baseline. Difference, below, is always against the first row.
		var c contest
		if base := baseOf(row, rows); base != row {
			c = m.compare(base, row)
		}
		out.Comparison = c.recallAt1
		if out.Delivered != nil {
			out.Delivered.MAPAtRComparison = c.mapAtR
		}
		if row != first {
			out.Difference = m.difference(first, row, name, scores)
		}
		if row != first && out.TestRecallAt1 != nil {
			out.TestDifference = m.difference(first, row, "best on test", bestOnTest)
		}
		out.Warnings = append(out.Warnings, scoreWarnings(row, t.DeliveredScoresOf)...)
		out.mismatches = mismatchWarnings(row, first)
		out.Warnings = append(out.Warnings, out.mismatches...)
		out.Warnings = append(out.Warnings, seedWarnings(row)...)
		t.Seeds = len(row.Runs)
		t.Rows = append(t.Rows, out)
	}
	// These need all rows. They mark the rows of the paper, describe the models with published scores, and choose the best row.
	t.markPapersRows()
	t.addMethods()
	t.conclude(m)
	return t
}

// baseOf returns the row with which a row is compared: its baseline in the paper, or the first.
func baseOf(row *Row, rows []*Row) *Row { return cmp.Or(row.Baseline, firstOf(rows)) }

// firstOf returns the row that counts as the first. Rows whose runs have all failed are passed over, unless there are no others.
func firstOf(rows []*Row) (first *Row) {
	for _, row := range rows {
		if slices.ContainsFunc(row.Runs, func(r *Run) bool { return r.State != Failed }) {
			return row
		}
		first = cmp.Or(first, row)
	}
	return first
}

// tabulateRow lists the runs of a row, and averages the evaluations that scores chooses from the finished ones.
func tabulateRow(row *Row, scores view) tableRow {
	out := tableRow{
		Name: row.Name, Recipe: row.File, Steps: row.Steps,
		Published: besidePublished(row), Warnings: slices.Clone(row.Warnings),
	}
	for _, s := range row.Point {
		if out.Settings == nil {
			out.Settings = map[string]string{}
		}
		out.Settings[s.Key] = s.Value
	}
	var finals, bests, tests []retrieval.Metrics // scores of the finished runs
	var speeds []float64
	for _, r := range row.Runs {
		run := tableRun{Seed: r.Seed, Folder: cmp.Or(r.Place, r.Out), State: r.State, Error: r.Failure, RecipeHash: r.Recipe.Hash()}
		switch r.State {
		case Failed:
			out.Failed++
		case Finished:
			out.Finished++
			run.ParameterHash, run.ImagesPerSecond = r.Result.ParameterHash, r.Result.ImagesPerSecond
			speeds = append(speeds, run.ImagesPerSecond)
			run.Test = r.Result.Test
			if run.Test != nil && r.kind() == onValidation {
				tests = append(tests, *run.Test)
			}
			if e := r.Result.Final; e != nil {
				run.Final = &e.Metrics
			}
			if e := r.Result.Best; e != nil {
				if x, ok := e.Metrics.RecallAt(1); ok {
					run.BestRecallAt1 = &x
				}
			}
			s := scores(r)
			if s.last != nil {
				finals = append(finals, s.last.Metrics)
			}
			if s.best != nil {
				bests = append(bests, s.best.Metrics)
			}
		}
		out.Runs = append(out.Runs, run)
	}
	out.averaged = finals
	for _, k := range row.Runs[0].Recipe.Eval.Recall {
		if f := figureOf(recalls(finals, k)); f != nil {
			out.Recall = append(out.Recall, recallFigure{k, *f})
		}
	}
	var maps []float64
	for _, m := range finals {
		maps = append(maps, m.MAPAtR)
	}
	out.MAPAtR, out.BestRecallAt1, out.ImagesPerSecond = figureOf(maps), figureOf(recalls(bests, 1)), figureOf(speeds)
	out.TestRecallAt1 = figureOf(recalls(tests, 1))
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

func recallAt(all []recallFigure, k int) *figure {
	for i := range all {
		if all[i].K == k {
			return &all[i].figure
		}
	}
	return nil
}
