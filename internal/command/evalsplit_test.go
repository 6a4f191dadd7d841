package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

// classFolders copies the training images of a set into one folder for each class.
func classFolders(t *testing.T, data string, names ...string) string {
	t.Helper()
	set, err := dataset.Open(data, "auto")
	require.NoError(t, err)
	root := filepath.Join(t.TempDir(), "folders")
	for class, images := range set.Train.ByClass()[:len(names)] {
		for _, i := range images {
			file := filepath.Join(root, names[class], filepath.Base(set.Train.File(i)))
			require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
			require.NoError(t, os.Link(set.Train.File(i), file))
		}
	}
	return root
}

// eval scores the half of a folder that a run has left out, and all classes of others, whatever splits they lack. It counts trained classes.
func TestEvalScoresWhatTheNetworkDoesNotKnow(t *testing.T) {
	w := newWorkspace(t)
	known := classFolders(t, w.data, "a", "b", "c", "d", "e", "f")
	run := filepath.Join(w.dir, "run")
	source := w.data
	w.data = known
	w.train(t, "--out", run, "--protocol", "halves", "--workers", "1", "--set", "train.steps=1", "--set", "batch.classes=3", "--set", "batch.shards=3")
	score := func(data string, more ...string) (e evalReport) {
		out, _, _, err := execute(NewMetrix(), append([]string{"eval", run, data, "--json"}, more...)...)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal([]byte(out), &e))
		return e
	}
	require.Equal(t, 3, score(known).Classes)
	require.Equal(t, 6, score(known, "--split", "all").Classes)
	require.Equal(t, 3, score(known, "--split", "train").Classes)

	other := filepath.Join(w.dir, "other")
	require.NoError(t, os.CopyFS(other, os.DirFS(known)))
	require.NoError(t, os.Rename(filepath.Join(other, "a"), filepath.Join(other, "g")))
	e := score(other)
	require.Equal(t, 3, e.Classes, "the run's half")
	require.NotContains(t, e.Note, "classes, such as")
	require.Contains(t, e.Note, "was fitted on 5 of the 14 queries", "a class has only another name")
	require.Contains(t, score(other, "--split", "all").Note, `was trained on 2 of these 6 classes, such as "b"`)
	require.Contains(t, score(classFolders(t, source, "0", "1", "2", "3", "b", "c")).Note, `2 of the 3 classes, such as "b", are named like`, "new classes move the halves")
	require.Equal(t, 4, score(classFolders(t, source, "p", "q", "r", "s")).Classes)

	alone := filepath.Join(w.dir, "alone")
	require.NoError(t, os.MkdirAll(alone, 0o755))
	require.NoError(t, os.Rename(other, filepath.Join(alone, "test")))
	require.Equal(t, 6, score(alone, "--split", "all").Classes, "a folder with nothing but test/")
	files, err := filepath.Glob(alone + "/test/[bc]/*")
	require.NoError(t, err)
	table := "path,label,split\n"
	for _, file := range files {
		table += file + "," + filepath.Base(filepath.Dir(file)) + ",test\n"
	}
	require.Equal(t, 2, score(writeFile(t, table)).Classes, "a table of one split")
}
