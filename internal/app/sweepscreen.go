package app

import "github.com/metrixml/metrix/internal/results/report"

// sweepTable prints a table for people.
func (p *printer) sweepTable(t *report.Table, file string) error {
	if p.brief {
		p.ranking(t, [2]string{"table", file + alsoCSVAndLaTeX})
		return nil
	}
	p.line("")
	if err := p.wholeTable(t); err != nil {
		return err
	}
	p.line("table       %s (also as .csv, .tex, .json, .svg and .png)", file)
	p.logResult(t.Result)
	return nil
}
