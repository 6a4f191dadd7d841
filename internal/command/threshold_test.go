package command

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

func TestAThresholdHasOneSource(t *testing.T) {
	for place, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		t.Run(place, func(t *testing.T) {
			inFolder(t)
			tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 8)
			tiled(t, "new/c%02d/%d.png", 0, 14, 8, 12)
			folder := filepath.Join(t.TempDir(), "run")
			run := scheme + folder
			train := append([]string{"train", "photos", "--out", run}, tinyBackbone...)
			resume := func(set ...string) []string { return append(append(train[:len(train):len(train)], "--resume"), set...) }
			eval := []string{"eval", run, "new", "--index", "index.npy"}
			// everywhere requires that all outputs have a threshold, which may be nil, from a source.
			everywhere := func(want *float64, from string) {
				t.Helper()
				found := answers[serve.Results](t, "search", run, "--index", "index.npy", "new/c00/8.png")
				require.Equal(t, want, found.Results[0].Prediction.Threshold)
				page, err := os.ReadFile(rundir.ReportFile(folder))
				require.NoError(t, err)
				copied, err := trained.Open(t.Context(), tableOf(t, "index.npy").Checkpoint, nil)
				require.NoError(t, err)
				require.Equal(t, want, copied.Threshold(), "Python opens the local copy")
				trainedRun, scored := answers[trainReport](t, resume()...), answers[indexReport](t, eval...)
				if want == nil {
					require.Equal(t, []*scoring.Effect{nil, nil, nil}, []*scoring.Effect{trainedRun.Summary.Threshold, trainedRun.Tested.Threshold, scored.Errors})
					require.Contains(t, string(page), "No threshold is stored")
					return
				}
				require.Contains(t, string(page), fmt.Sprintf("below a similarity of %.3f", *want))
				stored := evaluateEmbeddings(t, "index.npy", "--split", "all") // The model was fitted on all of its images.
				require.Equal(t, []float64{*want, *want, *want, *want},
					[]float64{trainedRun.Summary.Threshold.Threshold, trainedRun.Tested.Threshold.Threshold, scored.Errors.Threshold, stored.Threshold.Threshold})
				require.Equal(t, from, scored.ThresholdSource.From)
				require.Equal(t, scored.ThresholdSource, trainedRun.Summary.ThresholdSource)
			}
			says(t, append(train, "--set=eval.threshold=0.25", "--set=eval.prediction=blend")...)
			says(t, "embed", run, "photos", "--out", "index.npy")
			result, err := os.ReadFile(rundir.ResultFile(folder))
			require.NoError(t, err)

			calibrated := answers[indexReport](t, append(eval, "--calibrate")...)
			require.Equal(t, vfs.Abs("new"), calibrated.ThresholdSource.Calibration.Queries)
			says(t, resume("--set=eval.threshold=0.25")...) // the first command once more
			everywhere(&calibrated.Errors.Threshold, scoring.FromCalibration)

			require.Contains(t, says(t, resume("--set=eval.threshold=0.5")...), "no longer applies")
			everywhere(new(0.5), scoring.FromTraining)

			require.Regexp(t, "rule nearest, instead of blend, and has no threshold", says(t, resume("--set=eval.threshold=0", "--set=eval.prediction=nearest")...))
			everywhere(nil, "")

			require.Equal(t, "nearest", answers[indexReport](t, append(eval, "--calibrate", "--threshold=0.75")...).Prediction)
			everywhere(new(0.75), scoring.FromCalibration)

			says(t, append(eval, "--calibrate", "--threshold=0")...)
			everywhere(new(0.0), scoring.FromCalibration)
			says(t, "export", run, "--out", "model.safetensors")
			exported, err := trained.Open(t.Context(), "model.safetensors", nil)
			require.NoError(t, err)
			require.Equal(t, new(0.0), exported.Threshold())

			after, err := os.ReadFile(rundir.ResultFile(folder))
			require.NoError(t, err)
			require.Equal(t, string(result), string(after), "no worker has searched again")
		})
	}
}

// Every image is in the index under two classes, so that hiding a query's class leaves its similarity as it is.
func TestAUselessThresholdIsNotStored(t *testing.T) {
	inFolder(t)
	model := disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 16")
	tiled(t, "photos/a%d/%d.png", 0, 1, 0, 3)
	tiled(t, "photos/b%d/%d.png", 0, 1, 0, 3)
	tiled(t, "new/a%d/%d.png", 0, 1, 3, 15)
	says(t, "embed", model, "photos", "--out", "index.npy")
	require.Contains(t, refusal(t, "eval", model, "new", "--index", "index.npy", "--calibrate", "--json"), "no threshold is stored")
	n, err := trained.Open(t.Context(), model, nil)
	require.NoError(t, err)
	require.Nil(t, n.Threshold())
}
