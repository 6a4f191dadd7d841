package report

import "github.com/metrixml/metrix/internal/results/scoring"

// Memo caches comparisons for a sweep whose rows are tabulated repeatedly. Comparing two rows reads the per-query scores of all
// their runs, so it is repeated only if one of those runs has finished since. The zero value is ready for use.
type Memo struct {
	differences remembered[*scoring.Difference]
	comparisons remembered[contest]
}

// pairing is two rows, and the name of the view in which they are compared. A view chooses which evaluation of a run counts.
type pairing struct {
	base, row *Row
	view      string
}

type remembered[T any] map[pairing]outcome[T]

type outcome[T any] struct {
	value    T
	finished int // number of finished runs in both rows when value was computed
}

// of returns the cached value for p. It calls compute if there is none, or if a run of the two rows has finished since.
func (r *remembered[T]) of(p pairing, compute func() T) T {
	finished := p.base.finished() + p.row.finished()
	known, ok := (*r)[p]
	if ok && known.finished == finished {
		return known.value
	}
	if *r == nil {
		*r = remembered[T]{}
	}
	value := compute()
	(*r)[p] = outcome[T]{value, finished}
	return value
}

func (row *Row) finished() (n int) {
	for _, r := range row.Runs {
		if r.State == Finished {
			n++
		}
	}
	return n
}

// difference is the function difference, with a cache. name identifies the view in that cache.
func (m *Memo) difference(base, row *Row, name string, scores view) *scoring.Difference {
	return m.differences.of(pairing{base, row, name}, func() *scoring.Difference { return difference(base, row, scores) })
}

// compare is compareRows, with a cache.
func (m *Memo) compare(base, row *Row) contest {
	return m.comparisons.of(pairing{base: base, row: row}, func() contest { return compareRows(base, row) })
}
