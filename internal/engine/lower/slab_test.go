package lower

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

func TestTheLowestGapIsTaken(t *testing.T) {
	spans := []*Span{{10, 1, 0, 1}, {20, 1, 0, 5}, {10, 1, 2, 5}, {15, 1, 4, 6}, {5, 1, 6, 6}}
	assert.Equal(t, int64(56), Plan(spans, 8))
	for i, at := range []int64{0, 16, 0, 40, 0} {
		assert.Equal(t, at, spans[i].At, "the third fits where the first was, the fourth not")
	}
	assert.Zero(t, Plan(nil, 8))
}

// Spans in any order, of any size, never meet, and the slab is as large as it must be for the largest
// moment at least.
func TestSpansInUseDoNotOverlap(t *testing.T) {
	for seed := range uint64(50) {
		r := random.Of(seed, random.Test)
		const alignment, steps = 16, 30
		spans, busiest := make([]*Span, 1+r.IntN(40)), int64(0)
		for i := range spans {
			first := r.IntN(steps)
			spans[i] = &Span{Bytes: int64(r.IntN(100)), First: first, Last: first + r.IntN(6)}
		}
		kept := slices.Clone(spans)
		size := Plan(spans, alignment)
		require.Equal(t, kept, spans)
		for step := range steps {
			sum := int64(0)
			for i, a := range spans {
				require.Zero(t, a.At%alignment)
				require.LessOrEqual(t, a.At+a.Bytes, size)
				if a.First > step || a.Last < step {
					continue
				}
				sum += a.Bytes
				for j, b := range spans[:i] {
					if b.First <= step && b.Last >= step {
						require.True(t, a.At >= b.At+b.Bytes || b.At >= a.At+a.Bytes, "spans %d and %d", i, j)
					}
				}
			}
			busiest = max(busiest, sum)
		}
		require.GreaterOrEqual(t, size, busiest)
	}
}
