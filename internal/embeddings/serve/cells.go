package serve

import (
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// Lines of a table that share an image are one row of an index. In a column in which they differ, its cell is a JSON array with the
// value of each line: ["41","42"]. A filter finds the row if one of its lines passes.
// Any other array is a list, such as ["red", "wool"], whose elements have nothing to do with those of other columns.

// addLines records the values of a cell that has several. code is the number that the column has given to the cell's text.
// c.lines gets the value of each line, and c.cellsWithValue gets, for each value, the codes of the cells that hold it.
func (c *column) addLines(code int32, cell string) {
	values := vectors.ValuesOf(cell)
	if values == nil {
		return
	}
	// An array of lines is told from a list by its spelling: it is exactly what usertext.JSON writes.
	isArrayOfLines := usertext.JSON(values) == cell
	for k, value := range values {
		values[k] = c.normal(value)
	}
	if isArrayOfLines {
		c.lines[code] = values
	}
	for _, value := range slices.Compact(slices.Sorted(slices.Values(values))) {
		c.cellsWithValue[value] = append(c.cellsWithValue[value], code)
	}
}

// oneLinePasses reports whether a row has a single line that meets all conditions, given that each of its cells passes. A boot
// that is in stock only in size 41 is not found by size=42 and stock=yes.
func (p *plan) oneLinePasses(row int32) bool {
	// The first condition whose cell has lines gives the number of lines. If no cell has any, the row is a single line and passes.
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

// linePasses reports whether one line of a row meets all conditions. lines is the row's number of lines; an array of another
// length does not describe these lines, and is ignored.
func (p *plan) linePasses(row int32, line, lines int) bool {
	for _, c := range p.conditions {
		values := c.linesOf(row)
		if len(values) == lines && !c.values[values[line]] {
			return false
		}
	}
	return true
}

// linesOf returns the value of each line of a row. It returns nil if the cell is plain text, or if the filter matches it as a whole.
func (c *condition) linesOf(row int32) []string {
	code := c.column.codes[row]
	if c.exactCodes[code] {
		return nil
	}
	return c.column.lines[code]
}
