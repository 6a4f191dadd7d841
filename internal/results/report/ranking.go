package report

import (
	"fmt"
	"slices"
)

// Ranking is a comparison of runs on one screen. Its scores are those of the models that the runs deliver.
type Ranking struct {
	Cells    [][]string // the header first
	Models   [][]string // of the rows, in the same form, if they are a table of published methods
	Verdict  string     // Table.Result
	Warnings []string
}

// Ranking lists the rows with the scores of the models that their runs deliver. The paper's rows have their gains from mixup.
func (t *Table) Ranking() Ranking {
	images, all := deliveredOnSameImages(t.from)
	if t.isComparison() {
		return Ranking{Cells: t.scoreCells("paper"), Models: t.modelCells(), Verdict: t.Result, Warnings: t.warnings()}
	}
	ofPaper := slices.ContainsFunc(t.Rows, t.isOfPaper)
	published := !ofPaper && images == onTest && slices.ContainsFunc(t.from, func(row *Row) bool { return row.Published != nil })
	header := []string{images + " images, in %", "Recall@1", "standard error", "MAP@R"}
	if ofPaper {
		header = append(header[:2], "paper", "gain", "SE", "paper's gain")
	}
	if published {
		header = append(header, "published")
	}
	out := Ranking{Cells: [][]string{header}, Verdict: t.Result, Warnings: t.warnings()}
	for i, d := range all {
		cells := []string{d.row.Name, "–", "–", "–"}
		if d.images != "" {
			cells = []string{d.row.Name, Percent(d.recall.Score), Percent(d.recall.StandardError), Percent(d.mapAtR)}
		}
		if ofPaper {
			cells = append(cells[:2], t.Rows[i].paperCells()...)
		}
		if published {
			cells = append(cells, t.Rows[i].publishedText(1))
		}
		out.Cells = append(out.Cells, cells)
	}
	return out
}

// isComparison reports whether the rows are just those of a named table of published methods.
func (t *Table) isComparison() bool {
	for i, row := range t.from {
		if !row.OfTable || t.Rows[i].Method == nil {
			return false
		}
	}
	return len(t.from) > 0
}

// paperCells are the published Recall@1 of a row, its gain from mixup with the standard error, and the published gain.
func (r *tableRow) paperCells() []string {
	cells := []string{r.publishedText(1), "–", "–", "–"}
	if r.Gain == nil {
		return cells
	}
	if c := r.Comparison; c != nil {
		cells[1] = fmt.Sprintf("%+.1f", c.Points())
		cells[2] = Percent(c.StandardError)
	}
	if r.Published != nil {
		cells[3] = points(r.Gain.Published)
	}
	return cells
}

// warnings are the notes of a table that need attention.
func (t *Table) warnings() []string {
	common := t.commonWarnings()
	all := slices.Concat(common, Confounds(t.from))
	for i, row := range t.Rows {
		said := slices.Concat(common, mismatchWarnings(t.from[i], t.from[0]))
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
