package metrix

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The derivatives of listwise losses match finite differences.
func TestSlopesOfLists(t *testing.T) {
	s := []float64{0.31, 0.52, 0.44, -0.2, 0.6, 0.1, 0.35, -0.7, 0.12}
	for name, c := range map[string]struct {
		params    map[string]float64
		positives int
	}{
		"nt_xent_hyperbolic": {nil, 2},
		"subcenter_arcface":  {map[string]float64{"centers": 3, "scale": 8}, 3},
	} {
		f, err := NewForm(name, c.params)
		require.NoError(t, err)
		n := Neighbors{S: s, Y: make([]float32, len(s)), Positives: c.positives, DS: make([]float64, len(s))}
		for i := range c.positives {
			n.Y[i] = 1
		}
		at := func(i int, by float64) float64 {
			moved := n
			moved.S, moved.DS = slices.Clone(s), nil
			moved.S[i] += by
			v, _ := f.Listwise.Loss(moved)
			return v
		}
		_, _ = f.Listwise.Loss(n)
		for i, got := range n.DS {
			require.InDelta(t, (at(i, 1e-5)-at(i, -1e-5))/2e-5, got, 1e-7, "%s, %d", name, i)
		}
	}
}
