package serve

import (
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// Lines of a table that share an image are one row of an index. In a column in which they differ, its cell is a JSON array with the
// value of each line: ["41","42"]. A filter finds the row if one of its lines passes.
// Any other array is a list, such as ["red", "wool"], whose elements have nothing to do with those of other columns.

// addLines records the values of the cell with a code, if it has several.
func (c *column) addLines(code int32, cell string) {
	values := vectors.ValuesOf(cell)
	if values == nil {
		return
	}
	ofLines := usertext.JSON(values) == cell
	for k, value := range values {
		values[k] = c.normal(value)
	}
	if ofLines {
		c.lines[code] = values
	}
	for _, value := range slices.Compact(slices.Sorted(slices.Values(values))) {
		c.holders[value] = append(c.holders[value], code)
	}
}

// oneLinePasses reports whether a row, of which each cell passes, has a line that meets all conditions. A boot that is in stock only
// in size 41 is not found by size=42 and stock=yes.
func (p *plan) oneLinePasses(row int32) bool {
	for _, c := range p.conditions {
		values := c.linesOf(row)
		if values == nil {
			continue
		}
		for line := range values {
			if p.linePasses(row, line, len(values)) {
				return true
			}
		}
		return false
	}
	return true
}

// linePasses reports whether one of so many lines of a row meets all conditions. An array of another length is not of these lines.
func (p *plan) linePasses(row int32, line, lines int) bool {
	for _, c := range p.conditions {
		values := c.linesOf(row)
		if len(values) == lines && !c.values[values[line]] {
			return false
		}
	}
	return true
}

// linesOf returns the values of a row's lines. It is nil if the cell is plain text, or is wanted as a whole.
func (c *condition) linesOf(row int32) []string {
	code := c.column.codes[row]
	if c.whole[code] {
		return nil
	}
	return c.column.lines[code]
}
