package report

import "cmp"

// Ranking is a table as data for the commands compare and sweep. A pipe shows all of it, and a terminal its main parts.
type Ranking struct {
	Cells     [][]string // all columns, the header first
	MainCells [][]string // the columns that fit a terminal, with shorter titles
	Models    [][]string // the rows' models, which MainCells lacks; only for a table of published methods
	Caption   string     // explains Cells
	Legend    string     // explains the deviations in MainCells; empty without them
	Notes     []Note
	Verdict   string // Table.Result
}

// Ranking returns what the commands show of the table.
func (t *Table) Ranking() Ranking {
	main := t.columns(inTerminal)
	for i, c := range main {
		main[i].title = cmp.Or(c.terminalTitle, c.title)
	}
	out := Ranking{Cells: t.Cells(), MainCells: t.cells(main), Caption: t.Caption(), Notes: t.notes(), Verdict: t.Result}
	if t.hasDeviations() {
		out.Legend = "± is the standard deviation over seeds."
	}
	if t.isComparison() {
		names := main[0]
		names.title = ""
		out.Models = t.cells(append([]column{names}, t.methodColumns()...))
	}
	return out
}

// isComparison reports whether all rows belong to a named table of published methods.
func (t *Table) isComparison() bool {
	for i, row := range t.sources {
		if !row.InBuiltInSweep || t.Rows[i].Method == nil {
			return false
		}
	}
	return len(t.sources) > 0
}
