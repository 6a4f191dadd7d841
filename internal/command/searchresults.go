package command

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
)

// hitTable has a header and a row for each hit: path, similarity, class, the box if any has one, and some of the index's columns.
func hitTable(header string, hits []serve.Hit, columns []string) [][]string {
	boxes := slices.ContainsFunc(hits, func(h serve.Hit) bool { return !h.Box.IsZero() })
	rows := [][]string{{header, "similarity", "class"}}
	if boxes {
		rows[0] = append(rows[0], "box")
	}
	rows[0] = append(rows[0], columns...)
	for _, h := range hits {
		row := []string{h.Path, strconv.FormatFloat(float64(h.Similarity), 'f', 3, 32), h.Label}
		switch {
		case !h.Box.IsZero():
			row = append(row, h.Box.String())
		case boxes:
			row = append(row, "")
		}
		for _, name := range columns {
			row = append(row, h.Columns[name])
		}
		rows = append(rows, row)
	}
	return rows
}

// printResults writes the results of a search in full, for a pipe or a file.
func printResults(out io.Writer, r serve.Results, columns []string) error {
	fmt.Fprintf(out, "%d images in %s\n", r.Images, r.Root)
	for _, f := range r.Results {
		if err := report.Print(out, hitTable(f.Picture, f.Hits, columns)); err != nil {
			return err
		}
		if f.Prediction != nil {
			fmt.Fprintf(out, "  %s\n", usertext.Line(f.Prediction.String()))
		}
	}
	return nil
}

// drawnColumns is how many of an index's columns a terminal shows.
const drawnColumns = 2

// drawResults shows the results of a search on a terminal, each answer above its hits.
func drawResults(screen *console.Console, r serve.Results, columns []string, q serve.Query) {
	named := func(column string) bool {
		return column == q.GroupBy || slices.ContainsFunc(q.Filters, func(filter string) bool { return strings.HasPrefix(filter, column+"=") })
	}
	others := slices.DeleteFunc(slices.Clone(columns), named)
	columns = append(slices.DeleteFunc(slices.Clone(columns), func(column string) bool { return !named(column) }), others...)
	shown := columns[:min(len(columns), drawnColumns)]
	screen.Paragraph(console.Plain, "index", fmt.Sprintf("%d images in %s", r.Images, r.Root))
	for _, f := range r.Results {
		fmt.Fprintln(screen)
		screen.Paragraph(console.Plain, "query", f.Picture)
		drawPrediction(screen, f.Prediction)
		if len(f.Hits) == 0 {
			screen.Paragraph(console.Warning, "hits", "no image passes the filters")
			continue
		}
		rows := hitTable("path", f.Hits, shown)
		labelled := slices.ContainsFunc(f.Hits, func(h serve.Hit) bool { return h.Label != "" })
		for i, row := range rows {
			rows[i] = []string{row[1], row[2], row[0]}
			if !labelled {
				rows[i] = []string{row[1], row[0]}
			}
			rows[i] = append(rows[i], row[3:]...)
		}
		screen.Columns(console.Plain, "hits", rows)
	}
	fmt.Fprintln(screen)
	if len(shown) < len(columns) {
		screen.Paragraph(console.Plain, "note", "--json also has the columns "+strings.Join(columns[len(shown):], ", "))
	}
}

func drawPrediction(screen *console.Console, p *serve.Prediction) {
	switch {
	case p == nil:
	case p.Class == nil:
		screen.Paragraph(console.Warning, "answer", "unknown")
		screen.Paragraph(console.Plain, "", fmt.Sprintf("the nearest class, %s, has a similarity of %.3f; the threshold is %.3f", p.Nearest, p.Similarity, *p.Threshold))
	case p.Threshold == nil:
		screen.Paragraph(console.Good, "answer", p.Nearest)
		screen.Paragraph(console.Plain, "", fmt.Sprintf("similarity %.3f; %s", p.Similarity, p.Note))
	default:
		screen.Paragraph(console.Good, "answer", p.Nearest)
		screen.Paragraph(console.Plain, "", fmt.Sprintf("similarity %.3f, threshold %.3f", p.Similarity, *p.Threshold))
	}
}
