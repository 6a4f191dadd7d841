package console

import (
	"slices"
	"strings"

	"github.com/rivo/uniseg"

	"github.com/metrixml/metrix/internal/usertext"
)

const (
	columnGap   = 2
	leastColumn = 10 // columns to which a cell is shortened, however narrow the terminal is
)

// Columns writes rows of equal length as left-aligned columns beside a label. Where they do not fit, the widest cells lose their beginning,
// which says least in a path.
func (c *Console) Columns(style Style, label string, rows [][]string) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], uniseg.StringWidth(usertext.Line(cell)))
		}
	}
	excess := margin + 1 + columnGap*(len(widths)-1) - c.width()
	for _, width := range widths {
		excess += width
	}
	for ; excess > 0 && slices.Max(widths) > leastColumn; excess-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	lines := make([]string, len(rows))
	for k, row := range rows {
		for i, cell := range row {
			cell = keepEnd(usertext.Line(cell), widths[i])
			lines[k] += cell + strings.Repeat(" ", widths[i]-uniseg.StringWidth(cell)+columnGap)
		}
		lines[k] = strings.TrimRight(lines[k], " ")
	}
	c.Lines(style, label, lines...)
}

// keepEnd shortens a text to a width by an ellipsis at its beginning.
func keepEnd(text string, width int) string {
	excess := uniseg.StringWidth(text) - width
	if excess <= 0 {
		return text
	}
	for dropped, state := 0, -1; dropped <= excess && text != ""; {
		var columns int
		_, text, columns, state = uniseg.FirstGraphemeClusterInString(text, state)
		dropped += columns
	}
	return "…" + text
}
