package command

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/embed"
	"github.com/metrixml/metrix/internal/embeddings/serve"
)

// asOfAnotherProgram replaces text in the recipes that a run has stored, as if a program with other registered names had trained it.
func asOfAnotherProgram(t *testing.T, out string, pairs ...string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(out, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "recipe.yaml" && d.Name() != "manifest.json" {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o644)
	}))
}

func TestInferenceNeedsNoLossSamplerOptimizerOrLayout(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 6, 0, 5)
	tiled(t, "photos/test/c%02d/%d.png", 0, 6, 5, 8)
	images, files := patterned(t)
	says(t, append([]string{"train", "photos", "--out", "known", "--set=eval.threshold=0.5"}, tinyBackbone...)...)
	require.NoError(t, os.CopyFS("run", os.DirFS("known")))
	asOfAnotherProgram(t, "run", "form: multi_similarity", "form: own_loss", "form: none", "form: own_term", "name: adamw", "name: own_optimizer",
		`sampler: ""`, "sampler: own_sampler", `sampler: \"\"`, "sampler: own_sampler", "layout: auto", "layout: own_layout")
	_, _, _, err := execute(NewMetrix(), "train", "run/recipe.yaml", "--data", "photos", "--out", "again")
	require.ErrorContains(t, err, "own_", "this program cannot train it")

	want := embeddedBy(t, "known", images, "index.npy")
	score := answers[evalReport](t, "eval", "known", "photos").Metrics.MAPAtR
	says(t, "export", "run", "--out", "model.onnx")
	says(t, "export", "run", "--out", "model.safetensors")
	for _, model := range []string{"run", "model.safetensors"} {
		require.Equal(t, want, embeddedBy(t, model, images, model+".npy"), model)
		require.Equal(t, score, answers[evalReport](t, "eval", model, "photos").Metrics.MAPAtR, model)
		require.NotEmpty(t, answers[serve.Results](t, "search", model, "--index", model+".npy", files[0]).Results[0].Hits, model)
		says(t, "audit", model, "photos", "--out", model+".audit")
		embedder, err := embed.Open(t.Context(), model)
		require.NoError(t, err)
		threshold, _ := embedder.Threshold()
		require.Equal(t, 0.5, threshold, model)
		require.NoError(t, embedder.Close())
	}
	require.InDeltaSlice(t, want, servedEmbeddings(t, files), 1e-5)
	require.Contains(t, says(t, "compare", "known", "run"), "R@1")

	asOfAnotherProgram(t, "run", "arch: conv4", "arch: own_arch")
	says(t, "compare", "known", "run")
	_, _, _, err = execute(NewMetrix(), "embed", "run", images, "--out", "refused.npy")
	require.ErrorContains(t, err, "open the model with the program that has trained it")
}
