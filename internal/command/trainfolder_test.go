package command

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// A folder of images is enough to train: first what follows the backbone, on kept features, then all layers from there.
func TestTrainOnAFolder(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	t.Chdir(w.dir)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	small := []string{"--set", "engine.name=gorgonia", "--set", "train.steps=8"}
	run := func(args ...string) (string, *recipe.Recipe, *scoring.Result) {
		text, errs, _, err := execute(NewMetrix(), append(append([]string{"train", "data"}, args...), small...)...)
		require.NoError(t, err, errs)
		out := filepath.Join("runs", "data")
		if len(args) > 0 && args[0] == "--from" {
			out += "-2"
		}
		r, err := rundir.ReadRecipe(out)
		require.NoError(t, err)
		result, err := rundir.ReadResult(out)
		require.NoError(t, err)
		return text, r, result
	}
	text, r, first := run("--set", "model={arch: conv4, width: 8, head: residual, features: keep}", "--set", "data.size=16")
	require.True(t, r.KeepsFeatures())
	require.Equal(t, 12, r.Batch.Classes, "there are no more")
	require.Contains(t, text, "metrix embed runs/data data --out data.npy")
	require.Contains(t, text, "metrix train data --from runs/data")

	text, r, second := run("--from", "runs/data")
	require.False(t, r.KeepsFeatures())
	require.Equal(t, 32, r.Model.Dim, "it is the same network")
	require.Equal(t, first.Best.Metrics, second.Untrained.Metrics, "it goes on from there")
	require.NotContains(t, text, "--from")
}
