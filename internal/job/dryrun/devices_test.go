package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// The peaks are those of a worker with NVIDIA's plugin on the stub driver (internal/standin), in runs of two steps.
func TestThePlanIsWithin15PercentOfMeasuredPeaksOnGPUs(t *testing.T) {
	const text = `
data: {size: 32, resize: 32}
model: {arch: vit_b16, dim: 16}
mix: {level: none}
batch: {classes: 8, images: 2, shards: 8}
train: {steps: 2}
engine: {name: xla, precision: bf16}
`
	large := []string{"data.size=224", "data.resize=224", "batch.classes=128", "batch.images=4"}
	for _, c := range []struct {
		gpus    int
		set     []string
		peakMiB int64
	}{
		{1, nil, 2828},
		{8, nil, 4144},
		{8, large, 5331},
		{8, append([]string{"model.arch=resnet50", "model.norm=batch"}, large...), 2808},
	} {
		r, err := recipe.Parse("gpus.yaml", []byte(text), c.set)
		require.NoError(t, err)
		data, train, err := assume("", dataset.Count{Classes: 160, Images: 645}, dataset.Count{Classes: 20, Images: 76})
		require.NoError(t, err)
		d, err := Of(r, nil, data, train)
		require.NoError(t, err)
		require.NoError(t, d.OnGPUs(r, c.gpus))
		require.InEpsilon(t, c.peakMiB, d.MemoryBytes>>20, 0.15, "%d GPUs, %v", c.gpus, c.set)
	}
}

func TestThePlanOfAHeadSearchCountsThePlugin(t *testing.T) {
	d, r := planOnSOP(t, "sop/metrix_32gpu", "model.features=cached", "mix.level=none")
	onCPU := d.MemoryBytes
	require.NoError(t, d.OnGPUs(r, 1))
	require.Greater(t, d.MemoryBytes, onCPU+pluginBytes)
}
