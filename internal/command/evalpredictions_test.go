package command

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
)

func linesOf(t *testing.T, file string) [][]string {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	lines, err := csv.NewReader(f).ReadAll()
	require.NoError(t, err)
	return lines[1:]
}

func TestThePredictionsAreWhatSearchAnswers(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/train/=%02d/%d.png", 0, 8, 0, 6)
	tiled(t, "photos/test/=%02d/%d.png", 0, 8, 6, 8)
	run := answers[trainReport](t, append([]string{"train", "photos", "--out", "run"}, tinyBackbone...)...)
	right := 0
	for _, line := range linesOf(t, "run/predictions.csv") {
		if line[1] == line[2] {
			right++
		}
	}
	require.Equal(t, run.Tested.Accuracy.Count, right)

	says(t, "embed", "run", "photos/train", "--out", "index.npy")
	says(t, "embed", "run", "photos/test", "--out", "test.npy")
	says(t, "eval", "run", "photos/test", "--index", "index.npy", "--threshold", "0.8", "--predictions", "p.csv")
	lines := linesOf(t, "p.csv")
	require.Len(t, lines, 16)
	for _, line := range lines {
		require.Regexp(t, "^' =", line[2], "a spreadsheet must not compute a label")
		found := answers[serve.Results](t, "search", "run", "--index", "index.npy", "--threshold", "0.8", "photos/test/"+usertext.Cell(line[0])).Results[0]
		want := []string{found.Prediction.Nearest, found.Hits[0].Path, fmt.Sprint(found.Prediction.Class == nil)}
		require.Equal(t, want, []string{usertext.Cell(line[2]), usertext.Cell(line[4]), line[7]})
	}
	says(t, "eval", "--embeddings", "test.npy", "--gallery", "index.npy", "--threshold", "0.8", "--predictions", "p.csv")
	require.Equal(t, lines, linesOf(t, "p.csv"))

	require.NoError(t, os.WriteFile("labels.csv", []byte("path,label\n"), 0o644))
	require.Contains(t, refusal(t, "eval", "run", "photos", "--predictions", "labels.csv"), "is no table of predictions")
}

// The rate is so high that the scores go up and down.
func TestTheAnalysisIsOfTheBestCheckpoint(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	run := answers[trainReport](t, "train", w.recipe, "--data", w.data, "--out", out, "--workers=1", "--set=train.eval_every_steps=1", "--set=optimizer.lr=0.3", "--set=schedule.name=constant",
		"--set=eval.select_on_test=yes")
	a, err := rundir.ReadAnalysis(out)
	require.NoError(t, err)
	require.EqualValues(t, run.Best.Step, a.Step, "of %d steps", run.Steps)
	t.Log("the best step is", a.Step)
}
