package metrix

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Positions are a permutation sorted by class, the range's classes first, and every anchor of the
// range is listed once under its class.
func TestLayout(t *testing.T) {
	labels := []int32{3, 1, 3, 7, 1, 9, 3, 7}
	var l layout
	for _, cut := range [][2]int{{0, 8}, {3, 5}, {5, 6}, {2, 2}} {
		l.build(labels, labels, nil, cut[0], cut[1], true)
		seen := map[int]bool{}
		for pos, i := range l.order {
			require.False(t, seen[i])
			seen[i] = true
			require.Equal(t, pos, l.positionOf[i])
		}
		anchors := map[int]bool{}
		for _, g := range l.rangeClasses {
			for _, i := range l.order[g.lo:g.hi] {
				require.Equal(t, labels[l.order[g.lo]], labels[i])
			}
			for _, a := range l.anchors[g.anchorLo:g.anchorHi] {
				require.Equal(t, labels[l.order[g.lo]], labels[a.index])
				require.Equal(t, a.index, l.order[a.self])
				anchors[a.index] = true
			}
		}
		require.Len(t, anchors, cut[1]-cut[0])
		require.Equal(t, 7, l.anchorsWithPositive) // the only example of class 9 has no positive
	}
}

// Kept negatives are the k greatest; among equals the one earlier in the batch.
func TestHardestBreaksTiesByIndex(t *testing.T) {
	e := worker{evaluation: &evaluation{mix: Mix{Hardest: 3}, classMixes: []classMix{{}}}}
	e.order = []int{9, 4, 7, 1, 0, 2}
	e.mixableColumns = len(e.order)
	v := view{h: []float32{0.5, 0.5, 0.5, 0.9, 0.1, 0.5}, negatives: []span{{0, 4}, {5, 6}}}
	got := e.mixedNegatives(v)
	require.Equal(t, []span{{1, 2}, {3, 4}, {5, 6}}, got) // indices 1 (0.9), 2 and 4 (0.5)
	e.mix.Hardest = 2
	require.Equal(t, []span{{3, 4}, {5, 6}}, e.mixedNegatives(v))
	e.mix.Hardest = 4
	require.Equal(t, []span{{1, 4}, {5, 6}}, e.mixedNegatives(v))
}
