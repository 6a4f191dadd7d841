package serve

import (
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// column is a dictionary-encoded column of an index, prepared for filtering and grouping. Each distinct value has a code, counted
// from 0. Values are compared in their normal form, and codeOf, lines and cellsWithValue store them in that form.
type column struct {
	normal func(value string) string // returns the normal form of a value

	codes  []int32 // code of each row
	codeOf map[string]int32
	blank  int32 // the code of the empty value; -1 if no row has it

	sorted []int32 // rows sorted by code, and ascending within a code
	starts []int32 // offset in sorted of each code, followed by len(sorted)

	lines          map[int32][]string // values of each cell that has several, by the cell's code
	cellsWithValue map[string][]int32 // codes of the cells with several values, by each value that they hold
}

// newColumn prepares a column whose values are compared as labels are.
func newColumn(values []string) *column { return newColumnBy(dataset.CanonicalLabel, values) }

// newPathColumn prepares a column whose values are compared as they are written.
func newPathColumn(values []string) *column {
	return newColumnBy(func(path string) string { return path }, values)
}

// newColumnBy prepares a column, given the function that returns a value's normal form and the value of each row.
func newColumnBy(normal func(string) string, values []string) *column {
	c := &column{normal: normal, codes: make([]int32, len(values)), codeOf: map[string]int32{}, blank: -1}
	c.lines = map[int32][]string{}
	c.cellsWithValue = map[string][]int32{}
	var counts []int32 // number of rows of each code
	for row, value := range values {
		code, known := c.codeOf[value]
		key := value
		if !known { // Most values are in their normal form.
			key = normal(value)
			code, known = c.codeOf[key]
		}
		if !known {
			code = int32(len(counts))
			c.codeOf[key] = code
			c.addLines(code, value)
			counts = append(counts, 0)
		}
		c.codes[row] = code
		counts[code]++
	}
	if code, ok := c.codeOf[""]; ok {
		c.blank = code
	}
	c.sortRows(counts)
	return c
}

// sortRows fills sorted and starts by a counting sort. counts has the number of rows of each code.
func (c *column) sortRows(counts []int32) {
	c.starts = make([]int32, len(counts)+1)
	for code, count := range counts {
		c.starts[code+1] = c.starts[code] + count
	}
	c.sorted = make([]int32, len(c.codes))
	next := slices.Clone(c.starts) // where the next row of each code goes
	for row, code := range c.codes {
		c.sorted[next[code]] = int32(row)
		next[code]++
	}
}

// rows returns the rows that have the given code, in ascending order.
func (c *column) rows(code int32) []int32 { return c.sorted[c.starts[code]:c.starts[code+1]] }
