package trained

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// exportSmall writes a small network with random weights to a safetensors file, and returns its parameters.
func exportSmall(t *testing.T, path string, seed uint64) []float32 {
	r, err := recipe.Parse("small", []byte("{model: {arch: conv4, width: 8, dim: 6}, data: {size: 32}}"), nil)
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	params, buffers := make([]float32, network.NumParams()), make([]float32, network.NumBuffers())
	network.Init(params, buffers, seed)
	manifest := checkpoint.Manifest{Run: "small", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: 1, Seed: 1}
	folder, err := checkpoint.Save(t.TempDir(), manifest, map[string][]checkpoint.Tensor{"model": weights.Tensors(network, params, buffers)}, 1)
	require.NoError(t, err)
	n, err := Open(t.Context(), folder, nil)
	require.NoError(t, err)
	m, err := n.Exported()
	require.NoError(t, err)
	require.NoError(t, weights.Export(path, weights.Safetensors, m, true))
	return params
}

func TestAnOpenedModelIsFoundAgainOnlyIfItsFileChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "small.safetensors")
	want := exportSmall(t, path, 1)
	old := time.Now().Add(-time.Hour) // The stamp of a young file is not trusted.
	require.NoError(t, os.Chtimes(path, old, old))
	n, err := Open(t.Context(), path, nil)
	require.NoError(t, err)
	network, err := n.Recipe.NewNetwork()
	require.NoError(t, err)
	got := make([]float32, len(want))
	fill := func() error { return n.Fill(network, got, make([]float32, network.NumBuffers())) }

	n.Recipe.Model.Pretrained = filepath.Join(t.TempDir(), "missing.safetensors") // A second search would fail.
	require.NoError(t, fill())
	require.Equal(t, want, got)
	n.Recipe.Model.Pretrained = path

	content, err := os.ReadFile(path)
	require.NoError(t, err)
	exportSmall(t, path, 2)
	require.ErrorContains(t, fill(), "are not those with which the run began")
	require.NoError(t, os.WriteFile(path, content, 0o644))
	require.NoError(t, fill(), "the same weights in another file")
}

func TestAWriteWithinOneTickOfTheClockIsNoticed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "small.safetensors")
	params := exportSmall(t, path, 1)
	unsettled := time.Now().Add(time.Hour)
	require.NoError(t, os.Chtimes(path, unsettled, unsettled))
	n, err := Open(t.Context(), path, nil)
	require.NoError(t, err)
	network, err := n.Recipe.NewNetwork()
	require.NoError(t, err)

	exportSmall(t, path, 2)
	require.NoError(t, os.Chtimes(path, unsettled, unsettled))
	require.ErrorContains(t, n.Fill(network, params, make([]float32, network.NumBuffers())), "are not those with which the run began")
}
