package report

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const twoRows = `{"rows": [{"name": "a", "runs": [{"folder": "elsewhere/a-s1", "state": "` + Finished + `"}]},
	{"name": "b", "runs": [{"folder": "elsewhere/b-s1", "state": "` + Waiting + `"}]}]}`

func TestATableThatWouldLoseARunIsKept(t *testing.T) {
	out := t.TempDir()
	require.NoError(t, os.WriteFile(TableFile(out, "json"), []byte(twoRows), 0o666))
	require.NoError(t, os.WriteFile(TableFile(out, "md"), []byte("a and b"), 0o666))
	find := func(folder string) *OtherTable {
		other, err := FindOtherTable(t.Context(), nil, out, []*Row{{Runs: []*Run{{Out: filepath.Join(out, folder)}}}})
		require.NoError(t, err)
		return other
	}
	require.Nil(t, find("a-s1"), "b has no result")

	other := find("c-s1")
	require.Contains(t, other.Note(), "that it lacks, of a. That table moves to "+other.folder())
	require.NoError(t, other.CopyAside(t.Context()))
	require.NoError(t, os.WriteFile(TableFile(out, "md"), []byte("c"), 0o666))
	require.NoError(t, find("c-s1").CopyAside(t.Context()), "a second task")
	kept, err := os.ReadFile(TableFile(other.folder(), "md"))
	require.NoError(t, err)
	require.Equal(t, "a and b", string(kept))
}

func FuzzRowsLacking(f *testing.F) {
	f.Add([]byte(twoRows))
	f.Fuzz(func(t *testing.T, text []byte) {
		some := rowsLacking(text, []*Row{{Runs: []*Run{{Out: "a-s1"}}}})
		require.LessOrEqual(t, len(some), len(rowsLacking(text, nil)))
	})
}
