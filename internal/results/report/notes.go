package report

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// Notes are sentences about what is not in the figures. Warnings that hold for all rows come first.
func (t *Table) Notes() []string {
	var notes []string
	common := t.commonWarnings()
	for _, text := range common {
		notes = append(notes, "Warning: "+text)
	}
	if t.paired() {
		notes = append(notes, differenceNote)
	}
	for i, row := range t.Rows {
		for _, text := range row.Warnings {
			if !slices.Contains(common, text) {
				notes = append(notes, row.Name+": "+text)
			}
		}
		if t.ScoresOf == onValidation && row.MAPAtR != nil {
			notes = append(notes, row.validationNote())
		}
		if i > 0 && row.Difference == nil && row.MAPAtR != nil && t.Rows[0].MAPAtR != nil {
			notes = append(notes, row.Name+": no paired difference from the first row; that takes the same queries, a common seed, and "+rundir.EvaluatedQueries+" in both runs")
		}
		for _, r := range row.Runs {
			switch r.State {
			case Failed:
				notes = append(notes, fmt.Sprintf("%s, seed %d, failed: %s", row.Name, r.Seed, r.Error))
			case Waiting:
				notes = append(notes, fmt.Sprintf("%s, seed %d, has not been trained yet", row.Name, r.Seed))
			}
		}
	}
	if t.ScoresOf == onTraining {
		notes = append(notes, "These are scores of images that were trained on.")
	}
	return notes
}

// commonWarnings returns the warnings that every row has.
func (t *Table) commonWarnings() []string {
	if len(t.Rows) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Rows[0].Warnings), func(text string) bool {
		return slices.ContainsFunc(t.Rows, func(r tableRow) bool { return !slices.Contains(r.Warnings, text) })
	})
}

// validationNote gives the test score of a row whose columns have validation scores.
func (r *tableRow) validationNote() string {
	note := r.Name + ": these are validation scores"
	if r.TestRecallAt1 != nil {
		note += "; its best models have a test R@1 of " + r.TestRecallAt1.text(100, 1)
	}
	if d := r.TestDifference; d != nil {
		note += fmt.Sprintf(" (Δ %s, SE %s)", points(d.RecallAt1), Percent(d.RecallError))
	}
	return note
}
