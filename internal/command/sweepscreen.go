package command

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/summary"
)

// scoreLine is what a sweep says of a run that is done: its Recall@1, beside that of its initial model.
func scoreLine(s *summary.Run) string {
	if len(s.Scores) == 0 {
		return s.Verdict
	}
	var clauses []string
	for _, q := range s.Scores {
		clause := report.Percent(q.After.RecallAt1) + " %"
		if len(s.Scores) > 1 {
			clause += " on " + q.Classes + " classes"
		}
		if q.Before != nil {
			clause += fmt.Sprintf(" (%s %s %%)", s.Baseline, report.Percent(q.Before.RecallAt1))
		}
		clauses = append(clauses, clause)
	}
	text := s.ScoresOf + " Recall@1 " + strings.Join(clauses, " and ")
	if s.SelectedOnTest {
		text += ", selected on the test images"
	}
	return text
}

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
