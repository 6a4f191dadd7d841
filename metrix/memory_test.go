package metrix_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// A warm call allocates a fixed handful of objects for classes of 2, 8 and 32 examples of one batch, while the
// number of mixed pairs grows thirtyfold.
func TestNothingGrowsWithPairs(t *testing.T) {
	const size, dim = 128, 8
	for _, name := range []string{"contrastive", "multi_similarity", "nca"} {
		var allocs []float64
		for _, perClass := range []int{2, 8, 32} {
			b := large(size, perClass, dim)
			b.Proxies = nil
			l := loss(t, form(t, name, nil), 2)
			grad := metrix.Gradient{Embeddings: make([]float32, len(b.Embeddings))}
			mix := metrix.Mix{Weight: 0.4, Lambda: 0.3}
			fewest := math.Inf(1)
			for range 5 { // a thread allocates its buffers in whichever call first gives it work
				fewest = min(fewest, testing.AllocsPerRun(1, func() {
					if _, err := l.Evaluate(grad, b, mix, 0, size); err != nil {
						t.Error(err)
					}
				}))
			}
			allocs = append(allocs, fewest)
		}
		for _, n := range allocs {
			require.LessOrEqual(t, n, 80.0, name)
		}
	}
}
