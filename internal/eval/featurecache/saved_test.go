package featurecache

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSavedFeaturesOutlastTheirWorker(t *testing.T) {
	folder, sizes := filepath.Join(t.TempDir(), "features"), slices.Repeat([]int{100}, 4*flushesPerShare)
	open := func(model string) *Saved {
		s, err := OpenSaved(t.Context(), folder, sizes, 1, model)
		require.NoError(t, err)
		return s
	}
	rowsOf := func(block int) []float32 { return slices.Repeat([]float32{float32(block)}, 100) }
	found := func(model string) (blocks []int) {
		require.NoError(t, open(model).Load(t.Context(), func(block int, rows []float32) {
			require.Equal(t, rowsOf(block), rows)
			blocks = append(blocks, block)
		}))
		return blocks
	}
	s := open("a")
	for block := range 6 {
		require.NoError(t, s.Add(t.Context(), block, rowsOf(block)))
	}
	require.Equal(t, []int{0, 1, 2, 3}, found("a"), "after a kill")
	preempted, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, s.Close(preempted))
	require.Len(t, found("a"), 6)
	require.Empty(t, found("b"))

	files, err := filepath.Glob(folder + "/*")
	require.NoError(t, err)
	require.NoError(t, os.Truncate(files[0], 1000))
	require.Equal(t, []int{4, 5}, found("a"))
	own := filepath.Join(folder, "catalogue.features.npy")
	require.NoError(t, os.WriteFile(own, nil, 0o666))
	require.NoError(t, DeleteSaved(t.Context(), folder))
	left, err := filepath.Glob(folder + "/*")
	require.NoError(t, err)
	require.Equal(t, []string{own}, left)
	require.NoError(t, os.Rename(own, files[0]))
	require.NoError(t, DeleteSaved(t.Context(), folder))
	require.NoDirExists(t, folder)
}

func FuzzSavedBlocks(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00abcdefgh\x00\x00\x00\x00ab"))
	f.Fuzz(func(t *testing.T, data []byte) {
		sizes, read := []int{1, 2}, 0
		readBlocks(data, sizes, func(block int, rows []float32) {
			require.Len(t, rows, sizes[block])
			read += 4 + 4*len(rows)
		})
		require.LessOrEqual(t, read, len(data))
	})
}
