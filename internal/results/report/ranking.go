package report

import (
	"cmp"
	"fmt"
	"slices"
)

// Ranking is a table on one screen, with its main columns.
type Ranking struct {
	Cells    [][]string // the header first
	Models   [][]string // the rows' models, in the same form; only for a table of published methods
	Legend   string     // explains the deviations; empty without them
	Verdict  string     // Table.Result
	Warnings []string
}

// Ranking returns what a terminal shows of the table.
func (t *Table) Ranking() Ranking {
	columns := t.columns(inTerminal)
	for i, c := range columns {
		columns[i].title = cmp.Or(c.terminal, c.title)
	}
	out := Ranking{Cells: t.cells(columns), Verdict: t.Result, Warnings: t.warnings()}
	if t.hasDeviations() {
		out.Legend = "± is the standard deviation over seeds."
	}
	if t.isComparison() {
		out.Models = t.cells(append(columns[:1:1], t.methodColumns()...))
		out.Models[0][0] = ""
	}
	return out
}

// isComparison reports whether all rows belong to a named table of published methods.
func (t *Table) isComparison() bool {
	for i, row := range t.from {
		if !row.OfTable || t.Rows[i].Method == nil {
			return false
		}
	}
	return len(t.from) > 0
}

// warnings are the notes of a table that need attention.
func (t *Table) warnings() []string {
	common := t.commonWarnings()
	all := slices.Concat(t.spared, common, Confounds(t.from))
	for i, row := range t.Rows {
		said := slices.Concat(common, mismatchWarnings(t.from[i], firstOf(t.from)))
		for _, text := range row.Warnings {
			if !slices.Contains(said, text) {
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
