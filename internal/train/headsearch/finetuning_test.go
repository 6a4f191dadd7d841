package headsearch

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInitialHeadDampsWhatVariesWithinClasses(t *testing.T) {
	// The first feature is constant, the second tells the classes apart, and the third varies within them.
	x := []float32{5, 1, 2, 5, 1, -2, 5, -1, 2, 5, -1, -2}
	h, err := Whiten(t.Context(), x, []int32{0, 0, 1, 1}, 3)
	require.NoError(t, err)
	// The covariance, scaled to a trace of 3 and shrunk by half, is diag(0.5, 0.5, 2).
	require.InDeltaSlice(t, []float32{0, 0, 0, 0, 1.41421, 0, 0, 0, 0.70711, 0, 0, 0}, []float32(h), 1e-5)
}

func TestWhiteningSampleIsBoundedAndBalanced(t *testing.T) {
	for _, c := range []struct{ classes, images, want, wantClasses int }{
		{2, 3, 6, 2}, {2, 5000, 4096, 2}, {100, 50, 4000, 100}, {11318, 5, 4096, 1024}, {3000, 1, 1024, 1024},
	} {
		byClass := make([][]int, c.classes)
		for i := range c.classes * c.images {
			byClass[i%c.classes] = append(byClass[i%c.classes], i)
		}
		sample := WhiteningSample(byClass)
		require.Len(t, slices.Compact(slices.Clone(sample)), c.want, "%+v", c)
		classes := map[int]bool{}
		for _, i := range sample {
			classes[i%c.classes] = true
		}
		require.Len(t, classes, c.wantClasses, "%+v", c)
	}
}
