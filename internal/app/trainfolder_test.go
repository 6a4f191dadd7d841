package app

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// A folder of images is enough to train: first what follows the trunk, on kept features, then all layers from there.
func TestTrainOnAFolder(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	t.Chdir(w.dir)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	small := []string{"--set", "engine.name=gorgonia", "--set", "train.steps=8"}
	run := func(args ...string) (string, *recipe.Recipe, *rundir.Result) {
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

// What can stand for a recipe is told apart: images of this folder, a file, and a recipe of the program.
func TestWhatTrainTakes(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, dataset.Synth(t.Context(), "icons", dataset.SynthConfig{Classes: 2, Images: 3, Side: 16, Seed: 1}))
	require.NoError(t, os.Mkdir("one", 0o755))
	image, err := filepath.Glob("icons/*/*.[Jj][Pp][Gg]")
	require.NoError(t, err)
	require.NoError(t, os.Link(image[0], "one/picture.jpg"))
	require.NoError(t, os.MkdirAll("done/checkpoints", 0o755))
	require.NoError(t, os.WriteFile("demo", []byte("name: own"), 0o644))
	for arg, want := range map[string]string{"icons": onFeatures, "icons/": onFeatures, "demo": "demo", "glyphs": "glyphs", "recipes/icons.yaml": "recipes/icons.yaml"} {
		var o trainOptions
		got, err := o.takeImages(arg)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, want == onFeatures, o.data == arg)
	}
	require.Contains(t, taken("icons", onFeatures), "recipes/icons.yaml is the recipe")
	require.Contains(t, taken("glyphs", "glyphs"), "recipes/glyphs.yaml")
	require.Empty(t, taken("demo", "demo"))
	_, err = new(trainOptions).takeImages("one")
	require.ErrorContains(t, err, "metrix embed facebook/dinov2-small one --out one.npy")
	_, err = new(trainOptions).takeImages("done")
	require.ErrorContains(t, err, "--resume")
	_, err = (&trainOptions{recipeOptions: recipeOptions{data: "icons"}}).takeImages("icons")
	require.ErrorContains(t, err, "--data")
	for path, want := range map[string]string{"Fotos für Shop 2024": "Fotos-f-r-Shop-2024", "写真": "images", "a/b.csv": "b"} {
		require.Equal(t, want, runName(path))
	}
}
