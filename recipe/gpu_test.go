package recipe

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func forGPU(t *testing.T, text string, tensorCores bool) *Recipe {
	known := Facts{GPU: func(*Recipe) (gpus, bf16 bool) { return true, tensorCores }}
	r, _, _, err := Resolve(fileWith(t, text), nil, known)
	require.NoError(t, err)
	return r
}

func TestDefaultsForGPUs(t *testing.T) {
	const frozen = "model: {arch: resnet50, batchnorm: frozen}\n"
	for text, shards := range map[string]int{
		frozen + "batch: {classes: 20, images: 5}\nworkers: 4":     1,
		frozen + "batch: {classes: 100, images: 4}":                5,
		frozen + "batch: {classes: 20, images: 5, shards: 10}":     10,
		frozen + "batch: {classes: 20, images: 5, micro: 25}":      4,
		"model: {arch: resnet50}\nbatch: {classes: 16, images: 4}": 2,
	} {
		r := forGPU(t, text, true)
		require.Equal(t, shards, r.Batch.Shards, text)
		require.Equal(t, "bf16", r.Engine.Precision)
		recorded, err := Parse("recipe.yaml", r.Canonical(), nil)
		require.NoError(t, err)
		require.Equal(t, r.Hash(), recorded.Hash())
	}
	require.Equal(t, "f32", forGPU(t, "engine: {precision: f32}", true).Engine.Precision)
	require.Equal(t, "f32", forGPU(t, "seed: 1", false).Engine.Precision)
	require.Equal(t, Default().Hash(), forGPU(t, string(Default().Canonical()), true).Hash(), "a recipe in full keeps its meaning")
}

func TestGPUAdvice(t *testing.T) {
	advice := func(text string, gpus int) string { return strings.Join(forGPU(t, text, true).GPUAdvice(gpus), "\n") }
	const paper = "batch: {classes: 20, images: 5, shards: 4}\n"
	require.Empty(t, advice(paper, 4))
	require.Contains(t, advice(paper, 8), "4 of 8 GPUs are idle")
	require.Contains(t, advice(paper, 3), "no multiple")
	require.Contains(t, advice(paper, 1), "shards of 25 images")
	require.Contains(t, advice(paper+"engine: {precision: f32}", 4), "tensor cores")
}
