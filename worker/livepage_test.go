package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"image/jpeg"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
)

// Whoever watches a run sees each step once, also if its state was lost and it was done again; and so does TensorBoard.
func TestWhatPeopleSee(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.eval_every_steps=10")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("tiny", r, 1)
	type item struct {
		news string
		data []byte
	}
	seen := make(chan item, 1000)
	stop, err := c.client.Follow(func(news string, data []byte) { seen <- item{news, data} })
	require.NoError(t, err)
	defer func() { require.NoError(t, stop()) }()

	ctx, end := context.WithCancel(context.Background())
	defer end()
	lost := c.config("tiny", "w0", r, out) // the next goes on from the evaluation after step 10
	lost.OnStep = at(12, end)
	require.ErrorIs(t, (<-start(ctx, lost)).err, context.Canceled)
	require.NoError(t, (<-start(context.Background(), c.config("tiny", "w1", r, out))).err)

	var last history.Run
	pictures := map[int64]history.Neighbours{}
	for len(last.Scores) < 3 { // the last evaluation ends the run
		switch i := <-seen; i.news {
		case api.NewsCourse:
			last = history.Run{}
			require.NoError(t, json.Unmarshal(i.data, &last))
		case api.NewsNeighbours:
			var n history.Neighbours
			require.NoError(t, json.Unmarshal(i.data, &n))
			pictures[n.Step] = n
		}
	}
	require.Len(t, last.Points, 20)
	require.EqualValues(t, 20, last.Total)
	require.Len(t, last.Scores, 3)
	require.Len(t, last.Changes, 2)
	result, err := rundir.ResultSoFar(out)
	require.NoError(t, err)
	require.Equal(t, &history.Kept{Step: int64(result.Best.Step), SelectedOnTest: result.SelectedOnTest(r)}, last.Kept)
	require.Contains(t, last.Changes[1].Reason, "w1 joined")
	written, err := rundir.ReadHistory(out)
	require.NoError(t, err)
	last.Points[11].ImagesPerSecond = written.Points[11].ImagesPerSecond // the log keeps the first timing of a repeated step
	require.Equal(t, last.Points, written.Points)
	require.Equal(t, last.Changes, written.Changes)

	require.Len(t, pictures, 3)
	n, err := rundir.ReadNeighbours(out)
	require.NoError(t, err)
	require.Equal(t, pictures[20], *n)
	img, err := jpeg.Decode(bytes.NewReader(n.Sheet))
	require.NoError(t, err)
	require.Equal(t, len(n.Rows)*n.Side, img.Bounds().Dy())
	require.Len(t, n.Rows[0].Near, 6)

	files, err := filepath.Glob(filepath.Join(out, "events.out.tfevents.*"))
	require.NoError(t, err)
	require.Len(t, files, 2, "one of each worker")
	readWithTensorBoard(t, out)
}

func TestTensorBoardNamesScoresAfterTheirImages(t *testing.T) {
	tr := &trainer{}
	tr.training = &method.Training{Evaluated: "validation"}
	written := string(recordEvents(&scoring.StepRecord{Evaluation: &scoring.Evaluation{Images: tr.training.Evaluated}}, nil))
	require.Contains(t, written, "validation/map_at_r")
	require.NotContains(t, written, "test/")
	tr.showTest(&scoring.Evaluation{})
	require.Contains(t, string(tr.out.events), "test/map_at_r")
}

// readWithTensorBoard has TensorBoard's own package read the events.
func readWithTensorBoard(t *testing.T, out string) {
	python := os.Getenv("METRIX_TENSORBOARD_PYTHON")
	if python == "" {
		t.Log("'make tensorboard-check' also has TensorBoard read the events")
		return
	}
	text, err := exec.Command(python, "-c", `
import sys, json
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
a = EventAccumulator(sys.argv[1], size_guidance={"scalars": 0, "images": 0})
a.Reload()
images = a.Images("neighbours")
print(json.dumps({"loss": [[e.step, e.value] for e in a.Scalars("loss/total")], "recall": [e.step for e in a.Scalars("test/recall_at_1")],
    "images": [[e.step, e.width, len(e.encoded_image_string)] for e in images]}))`, out).Output()
	require.NoError(t, err)
	var read struct {
		Loss   [][2]float64
		Recall []int64
		Images [][3]int
	}
	require.NoError(t, json.Unmarshal(text, &read))
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.Len(t, read.Loss, 20)
	for i, want := range losses(records) {
		require.EqualValues(t, i+1, read.Loss[i][0])
		require.InDelta(t, want, read.Loss[i][1], 1e-6)
	}
	require.Equal(t, []int64{0, 10, 20}, read.Recall)
	require.Len(t, read.Images, 3)
}
