package packfile

import (
	"context"
	"maps"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/record"
)

// classList numbers the classes of rows that arrive sorted by label. It holds in memory only the unsorted classes: those with several
// spellings, whose rows do not arrive together. Numbers are provisional until sort is called.
//
// For example, the sorted classes b and d get 0 and 1, and the unsorted classes c and a get -1 and -2. sort numbers a, b, c and d from
// 0 to 3, so finals is [2 0], for c and a, and gaps is [0 1], for a and c.
type classList struct {
	names *record.Spill[string] // labels of the numbered classes, ascending
	count int                   // number of names
	last  string                // last of names

	unsorted rows.Numbering // unsorted numbers the unsorted classes from 1.
	finals   []int          // finals has the final number of each unsorted class.
	gaps     []int          // gaps has, for each unsorted class in the order of names, the number of sorted classes before it.
}

// number returns the position of a label in names, and appends it if it is new. The labels must arrive in ascending order.
// Before sort, the position is the provisional number.
func (c *classList) number(label string) int {
	if c.count == 0 || label != c.last {
		c.names.Add(label)
		c.count++
		c.last = label
	}
	return c.count - 1
}

// numberUnsorted returns the provisional number of a label that can arrive out of order. The number is negative.
func (c *classList) numberUnsorted(label string) int { return -c.unsorted.Of(label) }

// sort inserts the unsorted classes among the others, by numbering all labels again in ascending order. The spill to, which must be
// empty, becomes the new list of names.
func (c *classList) sort(ctx context.Context, to *record.Spill[string]) {
	toInsert := slices.Sorted(maps.Keys(c.unsorted))
	if len(toInsert) == 0 {
		return
	}
	sortedNames := c.names
	c.names = to
	c.count = 0
	c.finals = make([]int, len(toInsert))
	// insertNext numbers the next n unsorted classes.
	insertNext := func(n int) {
		for _, label := range toInsert[:n] {
			sortedBefore := c.count - len(c.gaps) // gaps has one entry for each unsorted class so far.
			c.gaps = append(c.gaps, sortedBefore)
			c.finals[c.unsorted[label]-1] = c.number(label)
		}
		toInsert = toInsert[n:]
	}
	for label := range sortedNames.All(ctx) {
		smaller, _ := slices.BinarySearch(toInsert, label)
		insertNext(smaller)
		c.number(label)
	}
	insertNext(len(toInsert))
}

// final converts a provisional number to the final one. Call it after sort.
func (c *classList) final(number int) int {
	if number < 0 {
		return c.finals[-number-1]
	}
	// A sorted class moves up by the unsorted classes before it, which are those whose gap is at most its number.
	inserted, _ := slices.BinarySearch(c.gaps, number+1)
	return number + inserted
}
