package featurecache

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStore(t *testing.T) {
	dir := t.TempDir()
	s, rows, images := Open(dir, "net", 1), []float32{1, 2.5, -3}, []string{"a", "b"}
	got := make([]float32, 3)
	require.False(t, s.Load(got, images))
	require.NoError(t, s.Save(rows, images))
	require.True(t, Open(dir, "net", 1).Load(got, images))
	require.Equal(t, rows, got)

	clear(got)
	require.False(t, s.Load(got, []string{"b", "a"}), "other company")
	require.False(t, s.Load(got, []string{"a b"}), "other images")
	require.False(t, Open(dir, "net", 2).Load(got, images), "another network")
	require.False(t, s.Load(got[:2], images), "fewer values")
	require.Equal(t, make([]float32, 3), got)

	path := s.blockPath(images)
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	data[len(data)-1]++
	require.NoError(t, os.WriteFile(path, data, 0o644))
	require.False(t, s.Load(got, images), "damaged")

	var none *Store
	require.NoError(t, none.Save(rows, images))
	require.False(t, none.Load(got, images))
}

// What was used last stays.
func TestTrim(t *testing.T) {
	dir := t.TempDir()
	s, row := Open(dir, "net"), []float32{1}
	for i, name := range []string{"old", "used", "new"} {
		require.NoError(t, s.Save(row, []string{name}))
		at := time.Now().Add(time.Duration(i-10) * time.Hour)
		require.NoError(t, os.Chtimes(s.blockPath([]string{name}), at, at))
	}
	notes := filepath.Join(s.dir, "notes.txt")
	require.NoError(t, os.WriteFile(notes, make([]byte, 1000), 0o666))
	require.NoError(t, os.Chtimes(notes, time.Time{}, time.Unix(1, 0)))
	defer require.FileExists(t, notes)
	require.True(t, s.Load(row, []string{"used"}))
	require.NoError(t, Trim(dir, int64(2*(blockHeaderBytes+4))))
	require.False(t, s.Load(row, []string{"old"}))
	require.NoError(t, Trim(dir, int64(blockHeaderBytes+4)))
	require.False(t, s.Load(row, []string{"new"}))
	require.True(t, s.Load(row, []string{"used"}))
	require.NoError(t, Trim(filepath.Join(dir, "missing"), 0))
}
