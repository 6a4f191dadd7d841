package console

import (
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Table is like Columns, but for cells that must stay whole. If the columns do not fit, it leaves out the columns whose
// headings are in minor, in that order, and then wraps the widest cells onto further lines.
func (c *Console) Table(style Style, label string, rows [][]string, minor ...string) {
	for _, heading := range minor {
		column := slices.Index(rows[0], heading)
		if column >= 0 && c.excess(widthsOf(rows)) > 0 {
			rows = withoutColumn(rows, column)
		}
	}
	widths := c.narrowed(widthsOf(rows))
	var lines []string
	for _, row := range rows {
		var parts [][]string // the row's cells, line by line
		for column, cell := range row {
			for i, part := range pieces(usertext.Line(cell), widths[column]) {
				if i == len(parts) {
					parts = append(parts, make([]string, len(row)))
				}
				parts[i][column] = part
			}
		}
		for _, cells := range parts {
			lines = append(lines, aligned(cells, widths))
		}
	}
	c.Lines(style, label, lines...)
}

func withoutColumn(rows [][]string, column int) (rest [][]string) {
	for _, row := range rows {
		rest = append(rest, slices.Concat(row[:column], row[column+1:]))
	}
	return rest
}

// pieces breaks a text to a width: at spaces, and within words that are wider.
func pieces(text string, width int) (all []string) {
	for _, line := range wrap(text, width) {
		all = append(all, strings.Split(ansi.Hardwrap(line, width, true), "\n")...)
	}
	return all
}
