package report

import (
	"fmt"
	"strings"
)

// This file compares methods with the scores that their papers publish. The rows of the Metrix paper show their gains from
// mixup instead.

// method describes the model that a row of the comparison has trained.
type method struct {
	Backbone   string         `json:"backbone"`
	Dimensions int            `json:"dimensions"`
	ImageSize  int            `json:"image_size"`
	ImageWidth int            `json:"image_width,omitempty"` // set only if the images are not square
	Settings   string         `json:"settings,omitempty"`    // how closely the recipe follows its source paper; see Row.Fidelity
	TestRecall []recallFigure `json:"test_recall,omitempty"` // test recalls of the best models
}

// addMethods chooses the rows of the comparison, and describes their models. These are the rows with published scores, and
// the rows of a built-in sweep that the sweep has named, such as paper/sop. A row of the Metrix paper joins them only if it has
// a Fidelity, which says how closely it follows its source. If only rows of that paper remain, there is no comparison.
func (t *Table) addMethods() {
	var comparedRows []int
	hasOtherMethods := false
	// t.Rows[i] is the line of the table that was made from the sweep's row t.sources[i].
	for i, row := range t.sources {
		ofPaper := t.Rows[i].ofPaper
		isCandidate := row.Published != nil || row.InBuiltInSweep
		showsOnlyGain := ofPaper && row.Fidelity == ""
		if isCandidate && !showsOnlyGain {
			comparedRows = append(comparedRows, i)
			hasOtherMethods = hasOtherMethods || !ofPaper
		}
	}
	if !hasOtherMethods {
		return
	}
	for _, i := range comparedRows {
		row, out := t.sources[i], &t.Rows[i]
		out.Method = methodOf(row)
		if row.Published != nil && row.Overridden != nil {
			out.Warnings = append(out.Warnings, "the published scores are of other settings, since the sweep overrides "+strings.Join(row.Overridden, ", "))
		}
	}
}

// methodOf describes the model of a row, whose runs differ only in their seeds.
func methodOf(row *Row) *method {
	r := row.Runs[0].Recipe
	m := &method{Backbone: r.Model.Arch, Dimensions: r.Model.Dim, ImageSize: r.Data.Size, ImageWidth: r.Data.Width, Settings: row.Fidelity}
	tests := testScores(row)
	for _, k := range r.Eval.Recall {
		if f := figureOf(recalls(tests, k)); f != nil {
			m.TestRecall = append(m.TestRecall, recallFigure{k, *f})
		}
	}
	return m
}

// methodColumns describe the model of each compared row. The field in lists the outputs that have a column; inFiles is text, LaTeX
// and CSV.
func (t *Table) methodColumns() []column {
	// cellOf makes a column's function from a text of the method. A row that is not compared gets an empty cell.
	cellOf := func(text func(*method) string) func(*tableRow) cell {
		return func(r *tableRow) cell {
			if r.Method == nil {
				return cell{}
			}
			return cell{value: text(r.Method)}
		}
	}
	return []column{
		{title: "backbone", in: inFiles, isText: true, cellOfRow: cellOf(func(m *method) string { return m.Backbone })},
		{title: "dimensions", in: inFiles, cellOfRow: cellOf(func(m *method) string { return fmt.Sprint(m.Dimensions) })},
		{title: "image size", in: inText | inCSV, isText: true, cellOfRow: cellOf((*method).size)},
		{title: "settings", in: inText | inCSV, isText: true, cellOfRow: cellOf(func(m *method) string { return m.Settings })},
	}
}

// size returns the image size in pixels, as text.
func (m *method) size() string {
	if m.ImageWidth > 0 {
		return fmt.Sprint(m.ImageSize, " x ", m.ImageWidth)
	}
	return fmt.Sprint(m.ImageSize)
}
