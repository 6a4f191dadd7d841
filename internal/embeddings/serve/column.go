package serve

import "github.com/metrixml/metrix/dataset"

// column is a dictionary-encoded column of an index, prepared for filtering and grouping. Each distinct value has a code, counted
// from 0. Values are compared in their normal form, and codeOf, lines and holders store them in that form.
type column struct {
	normal func(value string) string

	codes  []int32 // code of each row
	codeOf map[string]int32
	blank  int32 // the code of the empty value; -1 if no row has it

	sorted []int32 // rows sorted by code, and ascending within a code
	starts []int32 // offset in sorted of each code, followed by len(sorted)

	lines   map[int32][]string // values of each cell that has several, by the cell's code
	holders map[string][]int32 // codes of the cells with several values, by each value that they hold
}

// newColumn prepares a column whose values are compared as labels are.
func newColumn(values []string) *column { return newColumnBy(dataset.CanonicalLabel, values) }

// newPathColumn prepares a column whose values are compared as they are written.
func newPathColumn(values []string) *column {
	return newColumnBy(func(path string) string { return path }, values)
}

func newColumnBy(normal func(string) string, values []string) *column {
	c := &column{normal: normal, codes: make([]int32, len(values)), codeOf: map[string]int32{}, blank: -1, sorted: make([]int32, len(values))}
	c.lines = map[int32][]string{}
	c.holders = map[string][]int32{}
	var counts []int32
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
	c.starts = make([]int32, len(counts)+1)
	for code, count := range counts {
		c.starts[code+1] = c.starts[code] + count
	}
	clear(counts)
	for row, code := range c.codes {
		c.sorted[c.starts[code]+counts[code]] = int32(row)
		counts[code]++
	}
	return c
}

// rows returns the rows that have the given code, in ascending order.
func (c *column) rows(code int32) []int32 { return c.sorted[c.starts[code]:c.starts[code+1]] }
