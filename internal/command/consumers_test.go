package command

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// Each kind of model gives the same embeddings in each of its consumers. Those in Python need METRIX_ONNXRUNTIME_PYTHON (make onnx-check).
func TestEveryModelInEveryConsumer(t *testing.T) {
	checkout, err := filepath.Abs("../..")
	require.NoError(t, err)
	inFolder(t)
	data := t.TempDir()
	photos, catalogue := data+"/photos", data+"/catalogue"
	tiled(t, photos+"/train/c%02d/%d.png", 0, 6, 0, 5)
	tiled(t, photos+"/test/c%02d/%d.png", 0, 6, 5, 8)
	tiled(t, catalogue+"/train/c%02d/%d.png", 0, 6, 0, 1)
	tiled(t, catalogue+"/test/c%02d/%d.png", 0, 6, 5, 8)
	tiled(t, catalogue+"/unlabelled/%d-%d.png", 0, 6, 8, 14)
	elongated, files := patterned(t)
	backbone := disturbed(t, "arch: vit4, width: 16, head: none, pretrained: elsewhere", "size: 16, resize: 18, fit: crop_down")
	const plain = "--set=model.inner_blocks=no"
	const f32 = "--set=engine.precision=f32" // the precision in which exported models compute

	for _, kind := range []struct {
		name, recipe, data string
		flags              []string
	}{
		{"plain head", "features", photos, []string{plain}},
		{"inner blocks", "features", photos, []string{"--set=model.inner_blocks=yes"}},
		{"catalogue", "features", catalogue, []string{plain}},
		{"squeezed", "features", photos, []string{plain, "--set=data.fit=squeeze"}},
		{"short", "features", photos, []string{plain, "--set=model.dim=8"}},
		{"fine-tuned", "finetune", photos, nil},
	} {
		t.Run(kind.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			train := []string{"train", kind.recipe, "--data", kind.data, "--out", "run", "--workers=1", "--set=train.steps=3", "--set=model.pretrained=" + backbone, f32}
			run := answers[trainReport](t, append(train, kind.flags...)...)
			require.Positive(t, run.Best.Step)
			if kind.data == catalogue {
				require.Equal(t, 36, run.Final.Chosen().Guessed)
			}
			embedded := func(model, out string) []float32 {
				says(t, "embed", model, elongated, "--out", out)
				set, err := vectors.Read(out)
				require.NoError(t, err)
				return set.X
			}
			want := embedded("run", "index.npy")

			says(t, "export", "run", "--out", "photos.onnx")
			says(t, "export", "run", "--out", "model.safetensors")
			notes := says(t, "export", "run", "--out", "folder", "--format", "huggingface")
			require.Equal(t, kind.name == "inner blocks", strings.Contains(notes, "trust_remote_code"))
			says(t, "train", kind.data, "--from", "run", "--out", "kept", "--workers=1", "--set=train.steps=1", "--set=optimizer.lr=1e-30", "--set=model.search=none", "--set=data.refit=no",
				"--set=eval.select_on_test=yes", f32) // The run then keeps its initial model.
			for _, model := range []string{"run", "model.safetensors", "folder", "kept"} {
				require.InDeltaSlice(t, want, embedded(model, model+".npy"), 1e-5, model)
				hit := answers[serve.Results](t, "search", model, "--index", "index.npy", files[1]).Results[0].Hits[0]
				require.InDelta(t, 1, hit.Similarity, 1e-5, model)
			}
			require.InDelta(t, run.Test.MAPAtR, answers[evalReport](t, "eval", "run", kind.data).Metrics.MAPAtR, 1e-6)
			require.InDeltaSlice(t, want, servedEmbeddings(t, files), 1e-5)
			t.Run("Python", func(t *testing.T) {
				for consumer, got := range embeddingsInPython(t, checkout, files) {
					require.InDeltaSlice(t, want, got, 1e-3, consumer)
				}
			})
		})
	}
}

func servedEmbeddings(t *testing.T, files []string) (all []float32) {
	s := startSite(t, "run")
	for _, file := range files {
		image, err := os.ReadFile(file)
		require.NoError(t, err)
		var answer struct {
			Data []struct{ Embedding []float32 }
		}
		require.Equal(t, 200, s.call(t, "POST", "/v1/embeddings", image, &answer))
		all = append(all, answer.Data[0].Embedding...)
	}
	return all
}

func embeddingsInPython(t *testing.T, checkout string, files []string) (byConsumer map[string][]float32) {
	python := os.Getenv("METRIX_ONNXRUNTIME_PYTHON")
	if python == "" {
		t.Skip("set METRIX_ONNXRUNTIME_PYTHON to a Python with onnxruntime and Pillow, as make onnx-check does")
	}
	metrix, programs := program(t, "metrix"), t.TempDir()
	require.NoError(t, os.WriteFile(programs+"/metrix", fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\"\n", quote(metrix.Path)), 0o755))
	cmd := exec.CommandContext(t.Context(), python, append([]string{checkout + "/internal/command/testdata/consumers.py", checkout, programs}, files...)...)
	cmd.Env = metrix.Env
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &byConsumer))
	require.Len(t, byConsumer, 3)
	return byConsumer
}
