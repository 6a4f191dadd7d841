package command

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// queriesOf returns the file names of the queries that eval scores.
func queriesOf(t *testing.T, args ...string) (names []string) {
	t.Helper()
	table := filepath.Join(t.TempDir(), "predictions.csv")
	says(t, append([]string{"eval", "--predictions", table}, args...)...)
	text, err := os.ReadFile(table)
	require.NoError(t, err)
	rows, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	require.NoError(t, err)
	for _, row := range rows[1:] {
		names = append(names, filepath.Base(row[0]))
	}
	return names
}

func TestEvalAndFromKnowTheDataOfTheEarlierRun(t *testing.T) {
	w := newWorkspace(t)
	source := w.data
	w.data = classFolders(t, source, strings.Split("abcdefghijkl", "")...)
	run := filepath.Join(w.dir, "run")
	small := []string{"--workers", "1", "--set", "train.steps=2", "--set", "batch.classes=4", "--set", "data.refit=no"}
	w.train(t, append(small, "--out", run)...)
	text, err := os.ReadFile(filepath.Join(run, "split.json"))
	require.NoError(t, err)
	var stored struct {
		Images []struct{ Path, Split string }
	}
	require.NoError(t, json.Unmarshal(text, &stored))
	recorded := map[string][]string{}
	for _, im := range stored.Images {
		recorded[im.Split] = append(recorded[im.Split], filepath.Base(im.Path))
	}
	require.Len(t, recorded, 3)
	require.Contains(t, says(t, "eval", run, w.data, "--split", "test"), fmt.Sprintf("%d images of 12 classes", len(stored.Images)), "each counts once")

	last := filepath.Join(run, "checkpoints")
	alone := filepath.Join(w.dir, "copy")
	require.NoError(t, os.CopyFS(alone, os.DirFS(last)))
	index := filepath.Join(w.dir, "index.npy")
	says(t, "embed", run, w.data, "--out", index)
	for name, want := range recorded {
		require.ElementsMatch(t, want, queriesOf(t, run, w.data, "--split", name), name)
		require.ElementsMatch(t, want, queriesOf(t, alone, w.data, "--split", name), "%s of a checkpoint without its run", name)
		require.ElementsMatch(t, want, queriesOf(t, run, w.data, "--split", name, "--index", index), "%s in an index", name)
	}

	plan := func(data string) string {
		return says(t, append([]string{"train", w.recipe, "--data", data, "--from", last, "--dry-run", "--json"}, small...)...)
	}
	require.NotContains(t, plan(w.data), "can forget")
	require.Contains(t, plan(classFolders(t, source, strings.Split("abcdefmnopqr", "")...)), "can forget")
}
