package featurecache

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func rowsIn(folder string) *Rows {
	return &Rows{cachesRoot: folder, dir: filepath.Join(folder, "net"), width: 2}
}

func TestRowsAreFoundInAnyCompanyAndRepaired(t *testing.T) {
	folder, row := t.TempDir(), make([]float32, 2)
	require.NoError(t, rowsIn(folder).Save([]float32{1, 2, 3, 4}, []string{"a", "b"}))
	require.NoError(t, rowsIn(folder).Save([]float32{5, 6}, []string{"c"}))
	c := rowsIn(folder)
	require.True(t, c.Load(row, "b"))
	require.Equal(t, []float32{3, 4}, row)
	require.False(t, c.Load(row, "d"))

	file := filepath.Join(c.dir, hashedName([]string{"a", "b"}))
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	data[len(data)-1] ^= 1
	require.NoError(t, os.WriteFile(file, data, 0o644))
	require.True(t, c.Load(row, "a"))
	require.False(t, c.Load(row, "b"), "damaged")
	require.NoError(t, c.Save([]float32{3, 4}, []string{"b"}))
	require.True(t, c.Load(row, "b"))
	require.NoError(t, os.RemoveAll(c.dir))
	require.False(t, c.Load(row, "c"), "deleted meanwhile")
}

// No file makes the cache give other features than those that were saved.
func FuzzRows(f *testing.F) {
	c := rowsIn(f.TempDir())
	require.NoError(f, c.Save([]float32{1, 2, 3, 4}, []string{"a", "b"}))
	file := filepath.Join(c.dir, hashedName([]string{"a", "b"}))
	whole, err := os.ReadFile(file)
	require.NoError(f, err)
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Fuzz(func(t *testing.T, data []byte) {
		c, row := rowsIn(t.TempDir()), make([]float32, 2)
		require.NoError(t, os.Mkdir(c.dir, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(c.dir, "file"), data, 0o644))
		if c.Load(row, "b") {
			require.Equal(t, []float32{3, 4}, row)
		}
	})
}
