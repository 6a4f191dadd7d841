package rowstore

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// In memory and in a file, rows come back with their bits, in whatever order they were stored.
func TestRowsComeBackWithTheirBits(t *testing.T) {
	quiet := math.Float32frombits(0x7fc00001) // a NaN with something in it
	rows := []float32{1, 2, quiet, float32(math.Copysign(0, -1)), 5, 6, 7, 8}
	for _, dir := range []string{"", filepath.Join(t.TempDir(), "made", "when needed")} {
		s := &Store{Dir: dir}
		for range 2 { // the second round is a later step, whose rows replace the first's
			s.Reset(2, 4)
			require.NoError(t, s.Put(1, rows[2:]))
			require.NoError(t, s.Put(0, rows[:2]))
			require.NoError(t, s.Put(9, nil), "no rows have room anywhere")
			got := make([]float32, len(rows))
			require.NoError(t, s.Get(got, 0))
			require.Equal(t, dtype.Bytes(rows), dtype.Bytes(got))
			require.NoError(t, s.Get(got[:2], 3))
			require.Equal(t, rows[6:], got[:2])
		}
		require.NoError(t, s.Close())
	}
}

// Nothing is left of a process that is killed, for its files have no name from the beginning.
func TestFilesOfRowsHaveNoName(t *testing.T) {
	s := &Store{Dir: t.TempDir()}
	s.Reset(1, 1)
	require.NoError(t, s.Put(0, []float32{1}))
	entries, err := os.ReadDir(s.Dir)
	require.NoError(t, err)
	require.Empty(t, entries)
	require.NoError(t, s.Close())
}

func TestFileOfRowsThatCannotBe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	s := &Store{Dir: file}
	s.Reset(1, 1)
	require.ErrorContains(t, s.Put(0, []float32{1}), "creating a file for mixup inputs in "+file)
	require.ErrorContains(t, s.Put(0, []float32{1}), "--scratch")
	require.NoError(t, s.Close())
}
