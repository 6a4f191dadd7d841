package command

import (
	"fmt"

	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
)

// This file has what a printer shows of metrix compare, and of the table of a sweep.

// mostDifferences is how many keys of the recipes a screen lists.
const mostDifferences = 8

// alsoCSVAndLaTeX follows the path of table.md.
const alsoCSVAndLaTeX = " (also as .csv and .tex)"

// differences shows the first keys in which runs differ. keys has a header, or is nil.
func (p *printer) differences(keys [][]string) {
	if keys == nil {
		p.field("recipe", "The runs have the same recipe.")
		return
	}
	keys[0][0] = ""
	p.console.Columns(console.Plain, "recipe", keys[:min(len(keys), 1+mostDifferences)])
	if more := len(keys) - 1 - mostDifferences; more > 0 {
		p.console.Paragraph(console.Plain, "", fmt.Sprintf("%d more keys differ; --verbose lists them.", more))
	}
}

// ranking shows what needs attention, the files with the details, the scores of the delivered models, and last the result. Each of
// files is a label and a path.
func (p *printer) ranking(t *report.Table, files ...[2]string) {
	r := t.Ranking()
	p.warnings(r.Warnings)
	fmt.Fprintln(p.out)
	for _, file := range files {
		p.field(file[0], file[1])
	}
	fmt.Fprintln(p.out)
	if r.Models != nil {
		p.console.Columns(console.Plain, "models", r.Models)
		fmt.Fprintln(p.out)
	}
	p.console.Columns(console.Plain, "scores", r.Cells)
	if r.Legend != "" {
		p.console.Paragraph(console.Plain, "", r.Legend)
	}
	p.console.Paragraph(console.Plain, "result", r.Verdict)
}

// wholeTable prints the columns of table.md with their caption and their notes. It is for a printer that is not brief.
func (p *printer) wholeTable(t *report.Table) error {
	if err := report.Print(p.out, t.Cells()); err != nil {
		return err
	}
	p.line("\n%s", t.Caption())
	for _, note := range t.Notes() {
		p.line("%s", usertext.Line(note))
	}
	return nil
}
