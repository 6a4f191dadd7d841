package command

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// hitTable returns a header and a row for each hit: its path, similarity and class, its bounding box if any hit has one, and the
// given columns of the index.
func hitTable(header string, hits []serve.Hit, columns []string) [][]string {
	hasBoxes := slices.ContainsFunc(hits, func(h serve.Hit) bool { return !h.Box.IsZero() })
	rows := [][]string{{header, "similarity", "class"}}
	if hasBoxes {
		rows[0] = append(rows[0], "box")
	}
	rows[0] = append(rows[0], columns...)
	for _, h := range hits {
		row := []string{h.Path, strconv.FormatFloat(float64(h.Similarity), 'f', 3, 32), h.Label}
		switch {
		case !h.Box.IsZero():
			row = append(row, h.Box.String())
		case hasBoxes:
			row = append(row, "")
		}
		for _, name := range columns {
			row = append(row, h.Columns[name])
		}
		rows = append(rows, row)
	}
	return rows
}

// shownColumns is how many of an index's columns a terminal shows.
const shownColumns = 2

// searchReport has the hits and the answer of each query. A terminal shows the answer above the hits, and prefers the columns that the
// query names. The queries are separate reports, so that their sections stay apart. columns are all further columns of the index.
func searchReport(r serve.Results, columns []string, q serve.Query) []output.Report {
	isNamed := func(column string) bool {
		return column == q.GroupBy || slices.ContainsFunc(q.Filters, func(filter string) bool { return strings.HasPrefix(filter, column+"=") })
	}
	named := slices.DeleteFunc(slices.Clone(columns), func(column string) bool { return !isNamed(column) })
	others := slices.DeleteFunc(slices.Clone(columns), isNamed)
	preferred := slices.Concat(named, others)
	visibleColumns := preferred[:min(len(preferred), shownColumns)]

	parts := []output.Report{{{Label: "index", Text: fmt.Sprintf("%s in %s", usertext.Count(r.Images, "image", "images"), r.Root)}}}
	// Each result belongs to one query image, which its Picture names.
	for _, result := range r.Results {
		lines := output.Report{output.Gap(output.Facts), {Label: "query", Text: result.Picture, Audience: output.Summary}}
		hits := &output.Table{Rows: hitTable(result.Picture, result.Hits, columns), Short: terminalHitTable(result.Hits, visibleColumns)}
		// Without hits, a pipe still gets the table's header, and a terminal gets a warning instead.
		hasNoHits := len(result.Hits) == 0
		lines.Add(output.Line{Label: "hits", Section: output.Scores, Table: hits}.DetailIf(hasNoHits))
		lines.Add(answerLines(result.Prediction)...)
		if hasNoHits {
			lines.Add(output.Line{Label: "hits", Style: console.Warning, Text: "no image passes the filters", Audience: output.Summary})
		}
		parts = append(parts, lines)
	}
	end := output.Report{output.Gap(output.Facts)}
	if hidden := preferred[len(visibleColumns):]; len(hidden) > 0 {
		end.Add(output.Line{Label: "note", Text: "--json also has the columns " + strings.Join(hidden, ", "), Audience: output.Summary})
	}
	return append(parts, end)
}

// terminalHitTable is hitTable in the order similarity, class, path and further columns. It leaves out the class if no hit has one.
func terminalHitTable(hits []serve.Hit, columns []string) [][]string {
	rows := hitTable("path", hits, columns)
	labelled := slices.ContainsFunc(hits, func(h serve.Hit) bool { return h.Label != "" })
	for i, row := range rows {
		path, similarity, class := row[0], row[1], row[2]
		rows[i] = []string{similarity, class, path}
		if !labelled {
			rows[i] = []string{similarity, path}
		}
		rows[i] = append(rows[i], row[3:]...)
	}
	return rows
}

// answerLines show a query's prediction, or nothing if p is nil. A terminal gives the class a line of its own, above the reason.
func answerLines(p *serve.Prediction) output.Report {
	if p == nil {
		return nil
	}
	answer := output.Line{Label: "answer", Style: console.Good, Prefix: "  ", Text: usertext.Line(p.String()), Short: p.Nearest}
	reason := output.Line{Audience: output.Summary}
	switch {
	// Class is nil if the similarity is below the threshold. Nearest is the predicted class even then.
	case p.Class == nil:
		answer.Style = console.Warning
		answer.Short = "unknown"
		reason.Text = fmt.Sprintf("the nearest class, %s, has a similarity of %.3f; the threshold is %.3f", p.Nearest, p.Similarity, *p.Threshold)
	case p.Threshold == nil:
		reason.Text = fmt.Sprintf("similarity %.3f; %s", p.Similarity, p.Note)
	default:
		reason.Text = fmt.Sprintf("similarity %.3f, threshold %.3f", p.Similarity, *p.Threshold)
	}
	return output.Report{answer, reason}
}
