package job

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestTheDefaultBackboneRateComesFromTheWeightsInTheFile(t *testing.T) {
	constant := func(name string, value float32, shape ...int) checkpoint.Tensor {
		return checkpoint.Tensor{Name: name, Shape: shape, Data: slices.Repeat([]float32{value}, 4)}
	}
	folder := t.TempDir()
	file, err := os.Create(filepath.Join(folder, "model.safetensors"))
	require.NoError(t, err)
	require.NoError(t, checkpoint.WriteTensors(file, []checkpoint.Tensor{
		constant("a.weight", 0.01, 2, 2, 1, 1), constant("b.weight", -0.15, 2, 2, 1, 1), constant("c.weight", 9, 2, 2, 1, 1),
		constant("norm1.weight", 1, 4), constant("norm2.weight", 1, 4),
	}))
	require.NoError(t, file.Close())
	require.NoError(t, os.WriteFile(filepath.Join(folder, "config.json"), []byte(`{"architecture": "resnet18"}`), 0o600))

	r, err := load(t, "finetune", []string{"model.pretrained=" + folder}, "")
	require.NoError(t, err)
	require.Equal(t, 0.6, r.Optimizer.BackboneLRScale)
}
