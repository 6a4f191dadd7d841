package step

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMeanSimilarityIsThatOfPairsOfDifferentClasses(t *testing.T) {
	rows := []float32{1, 0, 0.6, 0.8, 0, 1, -1, 0}
	require.InDelta(t, (0+0.8-1-0.6+0)/5, meanSimilarity(rows, []int32{7, 7, 2, 3}, 2), 1e-6)
	require.Zero(t, meanSimilarity(rows, []int32{7, 7, 7, 7}, 2))

	labels := make([]int32, 3*similarityRows+1)
	for i := range labels {
		labels[i] = int32(i / 5)
	}
	require.InDelta(t, 1, meanSimilarity(slices.Repeat([]float32{0.6, 0.81}, len(labels)), labels, 2), 1e-9, "identical rows of about unit length")
}
