package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// withFolders returns a folder in which each name has the images of some classes of a workspace.
func withFolders(t *testing.T, w workspace, classes map[string]string) string {
	root := t.TempDir()
	for name, letters := range classes {
		require.NoError(t, os.Rename(classFolders(t, w.data, strings.Split(letters, "")...), filepath.Join(root, name)))
	}
	return root
}

func TestAMissingTestSplitStopsOnlyWhatDrawsOne(t *testing.T) {
	w := newWorkspace(t)
	data, pack := withFolders(t, w, map[string]string{"train": "abcdefghijkl", "rejected": "xy"}), filepath.Join(w.dir, "pack")
	require.Contains(t, says(t, "data", "info", data), "no test split can be drawn")
	require.Contains(t, says(t, "data", "verify", data), "can be used")
	says(t, "data", "pack", data, pack)
	for _, path := range []string{data, pack} {
		plan := []string{"train", w.recipe, "--data", path, "--dry-run"}
		require.Contains(t, refusal(t, plan...), "the folder rejected belongs to no split")
		says(t, append(plan, "--protocol", "all")...)
	}

	table := filepath.Join(w.dir, "all.csv")
	require.Contains(t, refusal(t, "train", w.recipe, "--data", data, "--dry-run"), "metrix data table "+data)
	says(t, "data", "table", data, "--out", table)
	require.Contains(t, refusal(t, "data", "table", data, "--out", table), "exists")
	text, err := os.ReadFile(table)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(table, []byte(strings.ReplaceAll(string(text), ",,yes", ",test,")), 0o666))
	require.Contains(t, says(t, "data", "info", table), "of 2 new classes, of the test split")
}

// score is what eval says of its images.
type score struct {
	Images  int
	Note    string
	Metrics map[string]any
}

func TestTheSameWeightsGetTheSameScoreOnADatasetsOwnTestSplit(t *testing.T) {
	w := newWorkspace(t)
	w.data = t.TempDir()
	tiled(t, w.data+"/train/%d/%d.png", 0, 12, 0, 4)
	tiled(t, w.data+"/test/%d/%d.png", 0, 6, 4, 6)
	run, export := filepath.Join(w.dir, "run"), filepath.Join(w.dir, "model.safetensors")
	w.train(t, "--out", run, "--workers", "1", "--set", "train.steps=2", "--set", "batch.classes=4", "--set", "data.refit=no")
	says(t, "export", run, "--out", export)
	want := answers[score](t, "eval", run, w.data, "--recall", "1,2")
	for _, model := range []string{run, export} {
		got := answers[score](t, "eval", model, w.data, "--recall", "1,2", "--split", "test")
		got.Note = want.Note // Only a run knows its training images.
		require.Equal(t, want, got, model)
	}
}

func TestTheTestSplitOfARunTakesInAddedImages(t *testing.T) {
	w := newWorkspace(t)
	grown := classFolders(t, w.data, strings.Split("abcdefghijkl", "")...)
	w.data = classFolders(t, w.data, strings.Split("abcdefghij", "")...)
	run := filepath.Join(w.dir, "run")
	w.train(t, "--out", run, "--workers", "1", "--set", "train.steps=2", "--set", "batch.classes=4", "--set", "data.refit=no")
	plain := answers[score](t, "eval", run, grown)
	require.Contains(t, plain.Note, "added")
	require.Equal(t, plain, answers[score](t, "eval", run, grown, "--split", "test"))
}
