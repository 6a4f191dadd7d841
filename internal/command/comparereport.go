package command

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
)

// mostDifferences is how many keys of the recipes a terminal lists.
const mostDifferences = 8

// alsoCSVAndLaTeX follows the path of table.md.
const alsoCSVAndLaTeX = " (also as .csv and .tex)"

// differenceLines list the keys in which the recipes of some runs differ.
func differenceLines(runs []report.StoredRun) (lines output.Report) {
	rows := report.Differences("recipe", runs) // a header, and then a row for each key
	if rows == nil {
		return output.Report{{Label: "recipe", Text: "The runs have the same recipe.", Audience: output.Summary}}
	}
	// A terminal gets only the header and the first keys.
	short := slices.Clone(rows[:min(len(rows), 1+mostDifferences)])
	short[0] = slices.Concat([]string{""}, rows[0][1:]) // The label takes the place of the first heading.
	lines.Add(output.Line{Label: "recipe", Table: &output.Table{Rows: rows, Short: short}})
	if more := len(rows) - len(short); more > 0 {
		lines.Add(output.Line{Text: fmt.Sprintf("%d more keys differ; --verbose lists them.", more), Audience: output.Summary})
	}
	lines.Detailf("")
	return lines
}

// rankingLines lay out the table of metrix compare or of a sweep. A pipe gets the columns, the caption and the notes of table.md.
// A terminal gets the main columns, and the notes that need attention.
func rankingLines(r report.Ranking) (lines output.Report) {
	// A terminal sorts the lines by section, and a Gap is an empty line in its section.
	lines.Add(output.Gap(output.Files), output.Gap(output.Scores))
	if r.Models != nil {
		models := output.Line{Label: "models", Table: &output.Table{Rows: r.Models}, Audience: output.Summary}
		lines.Add(models.In(output.Scores), output.Gap(output.Scores))
	}
	lines.Add(output.Line{Label: "scores", Section: output.Scores, Table: &output.Table{Rows: r.Cells, Short: r.MainCells}})
	if r.Legend != "" {
		lines.Add(output.Line{Text: r.Legend, Section: output.Scores, Audience: output.Summary})
	}
	lines.Detailf("\n%s", r.Caption)
	for _, note := range r.Notes {
		if note.Text != "" {
			lines.Detailf("%s", usertext.Line(note.Text))
		}
		if note.Warning != "" {
			lines.Add(output.Warning("", note.Warning).For(output.Summary))
		}
	}
	return lines
}

// sweepReport has the table of a sweep, which is also in a file.
func sweepReport(t *report.Table, file string) (lines output.Report) {
	lines.Detailf("")
	ranking := t.Ranking()
	lines.Add(rankingLines(ranking)...)
	saved := output.Field("table", file+" (also as .csv, .tex, .json, .svg and .png)")
	lines.Add(saved.Abridged(file+alsoCSVAndLaTeX).In(output.Files), output.Conclusion(ranking.Verdict))
	return lines
}
