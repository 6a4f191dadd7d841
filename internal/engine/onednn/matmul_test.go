package onednn

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLastTasksOfAMatrixProductAreSmaller(t *testing.T) {
	rows, _ := matmulDataRanges(28, 257, 384, 2, 1)
	require.Equal(t, []span{{0, 7}, {7, 14}, {14, 18}, {18, 21}, {21, 25}, {25, 28}}, rows)

	rows, _ = matmulDataRanges(4, 257, 384, 2, 1)
	require.Equal(t, []span{{0, 2}, {2, 4}}, rows, "smaller tasks would not pay for packing the weights")
}

func TestThePartsOfARowHaveEquallyManyTasks(t *testing.T) {
	for written, want := range map[int]int{384: 2, 1024: 4, 1152: 6, 1536: 4, 2048: 8} {
		_, channels := matmulDataRanges(1, 257, written, 2, 2)
		require.Len(t, channels, want, "%d channels", written)
	}
}

func TestManyWorkersDivideTheChannelsOfFewRows(t *testing.T) {
	rows, channels := matmulDataRanges(32, 257, 384, 64, 1)
	require.Len(t, rows, 32)
	require.Equal(t, []span{{0, 192}, {192, 384}}, channels)
}
