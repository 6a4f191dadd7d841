package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/summary"
)

// Ranking is a comparison of runs on one screen. Its scores are those of the models that the runs deliver.
type Ranking struct {
	Cells    [][]string // the header first
	Verdict  string     // the result in one sentence
	Warnings []string
}

// ranked is a row of a Ranking.
type ranked struct {
	*Row
	images        string // that it is scored on; empty if it has no scores
	recall, mapAt *figure
	error         float64 // the standard error of the mean Recall@1
}

// delivered is the view of the model that a run delivers: on the test images, if the run has scored it on those.
func delivered(r *Run) shown {
	_, e := summary.Delivered(r.Recipe, r.Result, r.Validates)
	if r.kind() == onValidation && r.Result.TestScores() != nil {
		return shown{e, e, rundir.TestedQueries}
	}
	return shown{e, e, rundir.EvaluatedQueries}
}

// Ranking compares the rows by the models that their runs deliver.
func (t *Table) Ranking() Ranking {
	rows := t.from
	var all []ranked
	for _, row := range rows {
		all = append(all, rank(row))
	}
	images := ""
	for _, kind := range []string{onTraining, onValidation, onTest} { // the last that any row has
		if slices.ContainsFunc(all, func(r ranked) bool { return r.images == kind }) {
			images = kind
		}
	}
	out := Ranking{Cells: [][]string{{cmp.Or(images, onTest) + " images, in %", "Recall@1", "standard error", "MAP@R"}}, Warnings: t.warnings()}
	var scored []ranked
	for _, r := range all {
		if r.images == "" || r.images != images {
			out.Cells = append(out.Cells, []string{r.Name, "–", "–", "–"})
			continue
		}
		scored = append(scored, r)
		out.Cells = append(out.Cells, []string{r.Name, Percent(r.recall.Mean), Percent(r.error), Percent(r.mapAt.Mean)})
	}
	out.addPublished(rows)
	out.Verdict = verdict(scored)
	return out
}

func rank(row *Row) ranked {
	out := ranked{Row: row}
	var recalls, maps []float64
	for _, r := range row.Runs {
		if r.State != Finished {
			continue
		}
		images, e := summary.Delivered(r.Recipe, r.Result, r.Validates)
		if e == nil {
			continue
		}
		out.images = images
		out.error = e.Metrics.StandardError()
		recalls = append(recalls, e.RecallAt1())
		maps = append(maps, e.Metrics.MAPAtR)
	}
	out.recall, out.mapAt = figureOf(recalls), figureOf(maps)
	if len(recalls) > 1 { // more seeds do not reduce the error of the queries
		out.error = max(out.error, *out.recall.Deviation/math.Sqrt(float64(len(recalls))))
	}
	return out
}

// addPublished adds a column with the paper's Recall@1, if the rows are its experiments.
func (r *Ranking) addPublished(rows []*Row) {
	if !slices.ContainsFunc(rows, func(row *Row) bool { return row.Published != nil }) {
		return
	}
	r.Cells[0] = append(r.Cells[0], "published Recall@1")
	for i, row := range rows {
		cell := "–"
		if len(row.Published) > 0 && row.Published[0].K == 1 {
			cell = Percent(row.Published[0].Value)
		}
		r.Cells[i+1] = append(r.Cells[i+1], cell)
	}
}

// verdict says whether the best row leads the second by more than the standard error of the difference. That is paired where both have
// per-query scores.
func verdict(rows []ranked) string {
	if len(rows) == 0 {
		return "No run has scores yet."
	}
	slices.SortStableFunc(rows, func(a, b ranked) int { return cmp.Compare(b.recall.Mean, a.recall.Mean) })
	best := rows[0]
	if len(rows) == 1 {
		return fmt.Sprintf("%s has a Recall@1 of %s %%.", best.Name, Percent(best.recall.Mean))
	}
	next := rows[1]
	lead := summary.Gain(next.recall.Mean, best.recall.Mean)
	standardError := math.Hypot(best.error, next.error)
	if paired := difference(next.Row, best.Row, delivered); paired != nil {
		standardError = paired.RecallError
	}
	if lead <= 100*standardError {
		return fmt.Sprintf("%s and %s are level: their Recall@1 differs by %.1f points, with a standard error of %s.", best.Name, next.Name, lead, Percent(standardError))
	}
	return fmt.Sprintf("%s leads %s by %.1f points of Recall@1, with a standard error of %s.", best.Name, next.Name, lead, Percent(standardError))
}

// warnings are the notes of a table that need attention.
func (t *Table) warnings() []string {
	common := t.commonWarnings()
	all := slices.Clone(common)
	for _, row := range t.Rows {
		for _, text := range row.Warnings {
			if !slices.Contains(common, text) {
				all = append(all, "in "+row.Name+", "+text)
			}
		}
		for _, r := range row.Runs {
			if r.State == Failed {
				all = append(all, fmt.Sprintf("seed %d of %s failed: %s", r.Seed, row.Name, r.Error))
			}
		}
	}
	return all
}
