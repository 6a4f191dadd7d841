package report

import "github.com/metrixml/metrix/internal/results/scoring"

// Memo caches comparisons for a sweep whose rows are tabulated repeatedly. Comparing two rows reads the per-query scores of all
// their runs, so it is repeated only if one of those runs has finished since. The zero value is ready for use.
type Memo struct {
	differences pairCache[*scoring.Difference]
	comparisons pairCache[contest]
}

// pairing is two rows, and the view in which they are compared. A view chooses which evaluation of a run counts.
type pairing struct {
	base, row *Row
	view      view
}

// pairCache has a value for each pairing that has been computed.
type pairCache[T any] map[pairing]cacheEntry[T]

type cacheEntry[T any] struct {
	value    T
	finished int // number of finished runs in both rows when value was computed
}

// of returns the cached value for p. It calls compute if there is none, or if a run of the two rows has finished since.
func (r *pairCache[T]) of(p pairing, compute func() T) T {
	finished := p.base.finishedRuns() + p.row.finishedRuns()
	entry, ok := (*r)[p]
	if ok && entry.finished == finished {
		return entry.value
	}
	if *r == nil {
		*r = pairCache[T]{}
	}
	value := compute()
	(*r)[p] = cacheEntry[T]{value, finished}
	return value
}

func (row *Row) finishedRuns() (n int) {
	for _, r := range row.Runs {
		if r.State == Finished {
			n++
		}
	}
	return n
}

// difference is the function difference, with a cache.
func (m *Memo) difference(base, row *Row, scores view) *scoring.Difference {
	return m.differences.of(pairing{base, row, scores}, func() *scoring.Difference { return difference(base, row, scores) })
}

// compare is compareRows, with a cache.
func (m *Memo) compare(base, row *Row) contest {
	return m.comparisons.of(pairing{base: base, row: row}, func() contest { return compareRows(base, row) })
}
