package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// savedNetwork is a checkpoint of a small network at its start.
func savedNetwork(t *testing.T) (dir string, tensors []checkpoint.Tensor) {
	t.Helper()
	r, err := recipe.Parse("test", []byte("name: export\ndata: {size: 32, mean: [0.5, 0.25, 0.125]}\nmodel: {arch: conv4, dim: 8, width: 8}\n"), nil)
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params := make([]float32, n.NumParams())
	n.Init(params, nil, 1)
	tensors = weights.Tensors(n, params, nil)
	dir = t.TempDir()
	m := checkpoint.Manifest{Run: "export", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: 7, Seed: 1}
	proxies := checkpoint.Tensor{Name: "proxies", Shape: []int{1, 8}, Data: make([]float32, 8)}
	_, err = checkpoint.Save(dir, m, map[string][]checkpoint.Tensor{"model": append(tensors[:len(tensors):len(tensors)], proxies)}, 1)
	require.NoError(t, err)
	return dir, tensors
}

func TestExport(t *testing.T) {
	dir, tensors := savedNetwork(t)
	file := filepath.Join(t.TempDir(), "net.safetensors")
	out, _, _, err := execute(newExport(), "--checkpoint", dir, "--out", file)
	require.NoError(t, err)
	require.Contains(t, out, "net.safetensors: conv4 of "+dir+"/step-00000007 as safetensors, ")
	got, err := weights.Load(file)
	require.NoError(t, err)
	require.Equal(t, tensors, got, "the network, without the proxies")

	_, _, code, err := execute(newExport(), "--checkpoint", dir, "--output", file, "--format", "onnx")
	require.ErrorContains(t, err, "the file exists; --force replaces it")
	require.Equal(t, cli.ExitUsage, code)
	_, _, _, err = execute(newExport(), "--checkpoint", dir, "--output", file, "--format", "onnx", "--force")
	require.NoError(t, err)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, want := range []string{"recipe_hash", "0.5,0.25,0.125", "resize its shorter side to 37 pixels", "middle 32 x 32", "InstanceNormalization"} {
		require.Contains(t, string(text), want)
	}
}

func TestExportUsage(t *testing.T) {
	dir, _ := savedNetwork(t)
	out := filepath.Join(t.TempDir(), "net")
	for want, args := range map[string][]string{
		"the format is not clear from the name":                         {"--checkpoint", dir, "--output", out},
		`--format is "tf"; it must be onnx, safetensors or huggingface`: {"--checkpoint", dir, "--output", out, "--format", "tf"},
		"nowhere":            {"--checkpoint", "nowhere", "--output", out, "--format", "onnx"},
		"name it with --out": {dir},
		"nothing to export":  {"--output", out},
	} {
		_, _, code, err := execute(newExport(), args...)
		require.ErrorContains(t, err, want)
		if len(args) > 0 {
			require.Equal(t, cli.ExitUsage, code, want)
		}
	}
	require.NoFileExists(t, out)
}

func TestEvalNamesTheStepOnlyOfACheckpoint(t *testing.T) {
	inFolder(t)
	dir, _ := savedNetwork(t)
	tiled(t, "photos/c%d/%d.png", 0, 3, 0, 3)
	says(t, "export", dir, "--out", "model.safetensors")
	require.Contains(t, says(t, "eval", dir, "photos", "--split=all"), "(step 7)")
	require.NotContains(t, says(t, "eval", "model.safetensors", "photos", "--split=all"), "(step")
}
