package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommandsThatReadAnIndexPointOutTypingErrors(t *testing.T) {
	network, _ := savedNetwork(t)
	photos, dir := album(t), t.TempDir()
	require.NoError(t, os.Remove(filepath.Join(photos, "cats/broken.jpg")))
	said := func(args ...string) string {
		out, notes, _, err := execute(NewMetrix(), args...)
		require.NoError(t, err)
		return out + notes
	}
	const want = `["Dogs" "dogs"]`
	clean, mistyped := filepath.Join(dir, "clean.npy"), filepath.Join(dir, "mistyped.npy")
	require.NotContains(t, said("embed", network, photos, "--out", clean), want)
	require.NoError(t, os.Rename(filepath.Join(photos, "dogs"), filepath.Join(photos, "Dogs")))
	said("embed", network, photos, "--out", mistyped)
	require.Contains(t, said("eval", network, photos, "--index", clean), want)
	require.Contains(t, said("eval", "--embeddings", mistyped, "--gallery", clean), want)

	table, both := filepath.Join(photos, "both.csv"), filepath.Join(dir, "both.npy")
	require.NoError(t, os.WriteFile(table, []byte("path,label\nDogs/1.jpg,Dogs\nDogs/2.jpg,dogs\n"), 0o644))
	said("embed", network, table, "--out", both)
	require.Contains(t, said("search", network, filepath.Join(photos, "beach.jpg"), "--index", both), want)
}
