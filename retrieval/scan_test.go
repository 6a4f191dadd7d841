package retrieval

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScanVisitsTheRowsThatItIsGiven(t *testing.T) {
	queries, gallery := Rows{X: []float32{1, 0, 0, 2}, Dim: 2}, Rows{X: []float32{1, 2, 3, 4, 5, 6}, Dim: 2}
	scan := func(rows []int32) (visited []float32) {
		require.NoError(t, Scan(t.Context(), queries, gallery, rows, func(row int, scores []float32) {
			visited = append(append(visited, float32(row)), scores...)
		}))
		return visited
	}
	require.Equal(t, []float32{0, 1, 4, 1, 3, 8, 2, 5, 12}, scan(nil))
	require.Equal(t, []float32{2, 5, 12, 0, 1, 4}, scan([]int32{2, 0}))
	require.Empty(t, scan([]int32{}))
}
