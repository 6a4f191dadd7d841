package vectors

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var originals = flag.String("originals", "", "folder in which to write the files that testdata/resave.py reads")

func TestAnIndexThatWasSavedAgainIsRead(t *testing.T) {
	if *originals != "" {
		for extension := range formats {
			write(t, filepath.Join(*originals, "v"+extension), x, y, z)
		}
		return
	}
	all := sample()
	want := all.withoutRows()
	want.Append(all.Row(0))
	want.Append(all.Row(2))
	files, err := filepath.Glob("testdata/resaved/*")
	require.NoError(t, err)
	require.Len(t, files, 6)
	for _, file := range files {
		got, err := Read(file)
		require.NoError(t, err)
		require.Equal(t, want, got.Table, file)
		require.InDeltaSlice(t, []float32{1, 0, 0.6, 0.8}, got.X, 1e-3, file)

		path := filepath.Join(t.TempDir(), filepath.Base(file))
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, content, 0o644))
		p, err := Begin(path, all.Maker, 2, "f32")
		require.NoError(t, err)
		require.NoError(t, p.AddOld(t.Context(), func(int) {}))
		_, err = p.Finish(all)
		require.NoError(t, err)
		updated, err := Read(path)
		require.NoError(t, err)
		require.Equal(t, got, updated, "an update keeps the vectors of %s", file)
	}
}

func TestAListThatWasNotFilteredIsNamed(t *testing.T) {
	table := sample()
	table.Columns["size"] = append(table.Columns["size"], "L")
	require.ErrorContains(t, table.check(3), `columns["size"] has 4 entries`)
}
