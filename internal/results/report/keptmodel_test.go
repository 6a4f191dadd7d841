package report

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// A run from scratch does not keep its random weights, even if no later step beats them.
func TestEveryPageNamesTheKeptModelOnce(t *testing.T) {
	out := t.TempDir()
	require.NoError(t, os.CopyFS(out, os.DirFS("../../command/testdata/23867ca/run"))) // Its test images select.
	var log []byte
	var evaluations []*scoring.Evaluation
	for i, recall := range []float64{0.062, 0.041, 0.031} {
		m := retrieval.Metrics{Queries: 100, Recall: []retrieval.RecallAt{{K: 1, Value: recall}}}
		e := &scoring.Evaluation{Step: run.Step(24 * i), Images: scoring.OnTest, Metrics: m}
		line, err := json.Marshal(scoring.StepRecord{Step: e.Step, Evaluation: e})
		require.NoError(t, err)
		log = append(append(log, line...), '\n')
		evaluations = append(evaluations, e)
	}
	require.NoError(t, os.WriteFile(rundir.JournalFile(out), log, 0o644))
	store(t, out, "result.json", scoring.Result{Finished: true, Steps: 48, Untrained: evaluations[0], Best: evaluations[1], Final: evaluations[2]})

	r, err := Read(t.Context(), "a", out)
	require.NoError(t, err)
	p, err := newPage([]StoredRun{r})
	require.NoError(t, err)
	var comparison strings.Builder
	require.NoError(t, p.Write(&comparison))
	for _, page := range []string{comparison.String(), written(t, out)} {
		require.Equal(t, 1, strings.Count(page, "The run keeps the model of step 24, with a Recall@1 of 4.1 % on the test images. "+
			"That is below the 6.2 % before training. The test images selected it, so its score is optimistic."))
	}
	require.Contains(t, written(t, out), "test images, which also selected the model,")
}
