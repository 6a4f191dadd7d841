package command

import (
	"fmt"

	"github.com/metrixml/metrix/internal/embeddings/evalset"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
)

// This file has what a brief printer shows of metrix eval. The result comes last.

// evaluated shows which images a model was scored on, and its scores.
func (p *printer) evaluated(e evalReport) {
	part := "all"
	if e.Split != evalset.SplitAll {
		part = "the " + e.Split + " split"
	}
	p.field("model", fmt.Sprintf("%s, step %d", relative(e.Checkpoint), e.Step))
	p.field("data", fmt.Sprintf("%d images of %d classes, %s of %s", e.Images, e.Classes, part, relative(e.Data)))
	p.field("gallery", e.Gallery)
	if e.Note != "" {
		p.note("%s", e.Note)
	}
	p.scores(e.scores)
	if g := e.Geometry; g != nil {
		p.field("geometry", fmt.Sprintf("alignment %.4f, uniformity %.4f, utilisation %.4f", g.Alignment, g.Uniformity, g.Utilisation))
	}
}

// evaluatedSplit is the screen of a search among a dataset's own images.
func (p *printer) evaluatedSplit(e evalReport, next []string) {
	e.Gallery = report.InGlossaryTerms(e.Gallery)
	p.evaluated(e)
	p.next(next...)
	p.evalResult(e.scores)
}

// evaluatedEmbeddings is the screen of --embeddings.
func (p *printer) evaluatedEmbeddings(e embeddingsReport) {
	p.field("queries", fmt.Sprintf("%d embedded images of %d classes, from %s", e.Rows, e.Classes, e.Embeddings))
	p.field("gallery", e.scores.Gallery)
	for _, path := range e.Normalised {
		p.field("note", "The rows of "+path+" were not of unit length, and have been normalised.")
	}
	p.scores(e.scores)
	p.evalResult(e.scores)
}

// scores shows the retrieval metrics with a row for each, and the rates of --far.
func (p *printer) scores(s scores) {
	if s.Metrics.Queries == 0 {
		return
	}
	table := append([][]string{report.Header(s.Metrics)}, s.rows("")...)
	if s.Reranked != nil {
		table = append(table, s.Reranked.rows("re-ranked")...)
	}
	table = transposed(report.TableInGlossaryTerms(report.Telling(table)))
	if len(table[0]) == 2 && table[0][1] == "" {
		table = table[1:]
	}
	fmt.Fprintln(p.out)
	p.console.Columns(console.Plain, "scores", table)
	for _, sentence := range s.imbalances() {
		p.field("note", sentence)
	}
	_ = s.finishNMI() // the command ends with its error
	if s.NMI != nil {
		p.field("NMI", report.Percent(*s.NMI))
	}
	if len(s.TARAtFAR) > 0 {
		p.console.Columns(console.Plain, "rates", s.rateTable())
	}
}

func transposed(rows [][]string) [][]string {
	columns := make([][]string, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row[:min(len(row), len(columns))] {
			columns[i] = append(columns[i], cell)
		}
	}
	return columns
}

// evalResult ends the screen of a search among images or stored embeddings.
func (p *printer) evalResult(s scores) {
	if t := s.Threshold; t != nil {
		p.field("threshold", fmt.Sprintf("%.3f, with %s", t.Threshold, rates(*t, s.Impostors)))
	}
	text := fmt.Sprintf("%d queries were scored.", s.Metrics.Queries)
	if len(s.Metrics.Recall) > 0 {
		first := s.Metrics.Recall[0]
		text = fmt.Sprintf("Recall@%d is %s %% on %d queries.", first.K, report.Percent(first.Value), s.Metrics.Queries)
	}
	if s.Metrics.Skipped > 0 {
		text += fmt.Sprintf(" %d more have no other image of their class.", s.Metrics.Skipped)
	}
	p.console.Paragraph(console.Plain, "result", text)
}

// searchedIndex shows what the searches of queries in an index have answered.
func (p *printer) searchedIndex(r *indexReport) {
	p.evaluated(r.evalReport)
	text := "The index has the class of no query."
	if a := r.Accuracy; a != nil {
		text = fmt.Sprintf("%s %% of the queries get their class.", report.Percent(a.Share()))
	}
	e := r.Errors
	if e == nil {
		p.console.Paragraph(console.Plain, "result", text+" The model has no threshold, so an impostor gets a class too.")
		return
	}
	source := fmt.Sprintf("%.4f is %v", e.Threshold, r.ThresholdSource)
	if r.Calibrated != "" {
		source = fmt.Sprintf("%.4f was calibrated on these queries, and is stored. Repeat exports to use it", e.Threshold)
	}
	p.field("threshold", usertext.Sentence(source))
	if len(r.TradeOff) > 0 {
		p.console.Columns(console.Plain, "others", report.ThresholdTable(r.TradeOff))
	}
	text += " The threshold"
	if e.Lost.Of > 0 {
		text += fmt.Sprintf(" rejects %s %% of the correct matches, and", report.Percent(e.Lost.Share()))
	}
	text += fmt.Sprintf(" accepts %s %% of the %s.", report.Percent(e.Accepted.Share()), r.impostors())
	p.console.Paragraph(console.Plain, "result", text)
}
