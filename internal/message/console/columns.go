package console

import (
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/metrixml/metrix/internal/message/usertext"
)

const (
	columnGap   = 2
	leastColumn = 10 // least width to which a cell is shortened, however narrow the terminal is
)

// Columns writes rows of equal length as left-aligned columns beside a label. If the columns do not fit, the widest cells
// lose their beginning, which is the least informative part of a path.
func (c *Console) Columns(style Style, label string, rows [][]string) {
	widths := c.narrowed(widthsOf(rows))
	lines := make([]string, len(rows))
	for k, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = keepEnd(usertext.Line(cell), widths[i])
		}
		lines[k] = aligned(cells, widths)
	}
	c.Lines(style, label, lines...)
}

// widthsOf returns the width of each column's widest cell.
func widthsOf(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], ansi.StringWidth(usertext.Line(cell)))
		}
	}
	return widths
}

// excess returns the number of characters by which columns of these widths are too wide for the terminal.
func (c *Console) excess(widths []int) int {
	// A line also has the margin with the label and the gaps between the columns, and leaves the terminal's last column free.
	excess := margin + 1 + columnGap*(len(widths)-1) - c.width()
	for _, width := range widths {
		excess += width
	}
	return excess
}

// narrowed shrinks the widest columns until all fit the terminal, or none is wider than leastColumn.
func (c *Console) narrowed(widths []int) []int {
	for excess := c.excess(widths); excess > 0 && slices.Max(widths) > leastColumn; excess-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	return widths
}

// aligned joins cells that fit their widths into a line.
func aligned(cells []string, widths []int) (line string) {
	for i, cell := range cells {
		line += cell + strings.Repeat(" ", widths[i]-ansi.StringWidth(cell)+columnGap)
	}
	return strings.TrimRight(line, " ")
}

// keepEnd shortens a text to a width by an ellipsis at its beginning.
func keepEnd(text string, width int) string {
	short := text
	// TruncateLeft keeps a wide character that the cut would halve, so a second cut may be needed. The first cut is one
	// character more than the excess, to make room for the ellipsis.
	for cut := ansi.StringWidth(text) - width + 1; ansi.StringWidth(short) > width; cut++ {
		short = ansi.TruncateLeft(text, cut, "…")
	}
	return short
}
