package serve

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Query says which hits are wanted. A hit is a row of the index that a search returns.
type Query struct {
	Top     int      // Top is the number of hits.
	Classes []string // A hit has one of these classes. If the list is empty, it may have any.
	Filters []string // Each is COLUMN=VALUE. In every column that is named, a hit has one of the values.
	GroupBy string   // column of which each value gets only its best hit; empty for no grouping
}

// plan is a Query compiled for one index. A row matches if it meets all conditions. The wanted classes are a condition too, on the
// column of the labels.
type plan struct {
	top        int          // Query.Top
	conditions []*condition // sorted by their number of matching rows, the fewest first
	groups     *column      // column to group by; nil for none
	// predicts says that the search also predicts a class, which needs an index with labels.
	predicts bool
	// hasMultiValueMatch says that some condition is met by one value of a cell with several (cells.go).
	hasMultiValueMatch bool
}

// condition is a filter on one column. A row meets it if its cell has one of the wanted values. A column numbers its distinct
// cells, and these numbers are their codes. column.codes has the code of each row, and column.rows the rows of a code. Values are
// compared in the normal form that column.normal gives them.
type condition struct {
	column  *column
	allowed bitset // codes of the cells that meet the condition
	// codes lists the members of allowed, and matchCount counts the rows that have them.
	codes      []int32
	matchCount int

	values     map[string]bool // wanted values, in their normal form
	exactCodes map[int32]bool  // codes of the cells that equal a wanted value as a whole
}

// bitset is a set of numbers below its size. The number i is bit i%64 of word i/64.
type bitset []uint64

func newBitset(size int) bitset   { return make(bitset, (size+63)/64) }
func (b bitset) add(i int32)      { b[i>>6] |= 1 << (i & 63) }
func (b bitset) has(i int32) bool { return b[i>>6]>>(i&63)&1 != 0 }

// plan compiles a query. It refuses a class or a column that the index lacks. Any other value that no row has just matches nothing.
func (x *Index) plan(q Query) (*plan, error) {
	// x.names has the sorted names of the classes, and is empty if the index has no labels.
	// x.labels is the column of the rows' classes.
	p := &plan{top: q.Top, predicts: len(x.names) > 0}
	for _, class := range q.Classes {
		if _, known := slices.BinarySearch(x.names, x.labels.normal(class)); !known {
			return nil, fmt.Errorf("the index has no class %.100q; %s", class, x.someClasses(class))
		}
		p.allowValue(x.labels, class)
	}
	for _, filter := range q.Filters {
		c, value, err := x.parseFilter(filter)
		if err != nil {
			return nil, err
		}
		p.allowValue(c, value)
	}
	slices.SortStableFunc(p.conditions, func(a, b *condition) int { return cmp.Compare(a.matchCount, b.matchCount) })
	if q.GroupBy == "" {
		return p, nil
	}
	p.groups = x.column(q.GroupBy)
	if p.groups == nil {
		return nil, x.noColumn(q.GroupBy)
	}
	if len(x.names) == 0 && p.groups == x.labels {
		return nil, fmt.Errorf("the index has no labels, so its hits cannot be grouped by %s", q.GroupBy)
	}
	return p, nil
}

// parseFilter splits COLUMN=VALUE at the first equals sign that follows the name of a column, as both may contain one.
func (x *Index) parseFilter(filter string) (*column, string, error) {
	for at, char := range filter {
		// No column or field has a longer name, so a long filter is not searched to its end.
		if at > x.longestName+maxFieldName {
			break
		}
		if char != '=' {
			continue
		}
		if c := x.column(filter[:at]); c != nil {
			return c, filter[at+1:], nil
		}
	}
	name, _, found := strings.Cut(filter, "=")
	if !found {
		return nil, "", fmt.Errorf("the filter %.100q has no equals sign; write it as COLUMN=VALUE", filter)
	}
	return nil, "", x.noColumn(name)
}

// noColumn returns the error for an unknown column, which lists those that the index has.
func (x *Index) noColumn(name string) error {
	return fmt.Errorf("the index has no column %.100q; it has %s", name, strings.Join(append([]string{"class", "path", "split"}, x.ColumnNames()...), ", "))
}

// someClasses names the classes that are alphabetically closest to near, for an error message.
func (x *Index) someClasses(near string) string {
	if len(x.names) == 0 {
		return "it has no labels"
	}
	at, _ := slices.BinarySearch(x.names, near)
	return fmt.Sprintf("its %d classes include %s", len(x.names), strings.Join(x.names[max(0, at-2):min(len(x.names), at+2)], ", "))
}

// allowValue adds a wanted value to the condition on column c, which it creates if necessary.
func (p *plan) allowValue(c *column, value string) {
	at := slices.IndexFunc(p.conditions, func(other *condition) bool { return other.column == c })
	if at < 0 {
		at = len(p.conditions)
		p.conditions = append(p.conditions, &condition{column: c, allowed: newBitset(len(c.codeOf)), values: map[string]bool{}, exactCodes: map[int32]bool{}})
	}
	cond := p.conditions[at]
	value = c.normal(value)
	cond.values[value] = true
	// The value is met by the cell that equals it, and by the cells that hold it among several values, such as ["41","42"].
	if code, ok := c.codeOf[value]; ok {
		cond.exactCodes[code] = true
		cond.allowCode(code)
	}
	for _, code := range c.cellsWithValue[value] {
		cond.allowCode(code)
		p.hasMultiValueMatch = true
	}
}

// allowCode lets the cells with a code meet the condition.
func (c *condition) allowCode(code int32) {
	if !c.allowed.has(code) {
		c.allowed.add(code)
		c.codes = append(c.codes, code)
		c.matchCount += len(c.column.rows(code))
	}
}

// matches reports whether a row meets all conditions.
func (p *plan) matches(row int32) bool {
	for _, c := range p.conditions {
		if !c.allowed.has(c.column.codes[row]) {
			return false
		}
	}
	// A row may merge several lines of the dataset's table, which gives it cells with several values. With several conditions, one of
	// its lines must meet them all.
	return !p.hasMultiValueMatch || len(p.conditions) == 1 || p.oneLinePasses(row)
}

// maxRows returns an upper bound on the number of matching rows. all is the number of rows in the index.
func (p *plan) maxRows(all int) int {
	if len(p.conditions) == 0 {
		return all
	}
	return p.conditions[0].matchCount
}

// matchingRows lists the rows that match, ascending. The plan must have a condition. The list is never nil.
func (p *plan) matchingRows() []int32 {
	// Only the rows of the strictest condition are tested. Marking them in a bitset puts them in ascending order.
	strictest := p.conditions[0]
	marked := newBitset(len(strictest.column.codes))
	for _, code := range strictest.codes {
		for _, row := range strictest.column.rows(code) {
			marked.add(row)
		}
	}
	rows := make([]int32, 0, strictest.matchCount)
	for i, word := range marked {
		for ; word != 0; word &= word - 1 { // Each round clears the lowest bit.
			row := int32(64*i + bits.TrailingZeros64(word))
			if p.matches(row) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}
