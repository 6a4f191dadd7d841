package dryrun

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/recipe"
)

// The peaks were measured on a worker with NVIDIA's plugin on the stub driver (internal/standin), in runs of two steps.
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

func TestThePlanSaysWhichCardsFit(t *testing.T) {
	fit := func(gpus int, set ...string) string {
		d, r := planOnSOP(t, "sop/vit_l14_8gpu", append(set, "engine.precision=bf16")...)
		require.Contains(t, d.Schedule(output.ScriptTerms), "1e-05 for the trunk", "as published")
		require.NoError(t, d.OnGPUs(r, gpus))
		return strings.Join(d.GPUFit, "\n")
	}
	require.Equal(t, "24 GB: fits\n40 GB: fits\n80 GB: fits", fit(8))
	require.Regexp(t, "24 GB: does not fit.*micro=8\n40 GB: does not fit.*micro=32\n80 GB: fits, by recomputing", fit(1, "batch.micro=0", "batch.shards=2", "batch.gradient_cache=off", "loss.shards=1"))
	require.Contains(t, fit(1, "workers=8"), "24 GB: does not fit", "a worker that is alone also holds exact sums")
	require.Contains(t, fit(1, "workers=8", "engine.attention=cudnn"), "24 GB: fits")

	d, r := planOnSOP(t, "sop/vit_l14_8gpu", "engine.precision=bf16")
	cards := gpumemory.CommonCards()
	require.Zero(t, d.FewerShards(r, 1, 1, cards[0]))
	require.Equal(t, 4, d.FewerShards(r, 1, 1, cards[1]))
	require.Equal(t, 2, d.FewerShards(r, 1, 1, cards[2]))
	require.Equal(t, 4, d.FewerShards(r, 4, 4, cards[2]), "each GPU needs one")
	d, r = planOnSOP(t, "sop/vit_l14_8gpu", "engine.precision=bf16", "batch.classes=121", "batch.micro=11")
	require.Zero(t, d.FewerShards(r, 1, 1, cards[2]), "twice the size would fit, but the next is eleven times as large")
}

func TestFrozenLayersSaveNoActivationsOnACPU(t *testing.T) {
	saved := func(set ...string) int64 {
		_, r := planOnSOP(t, "sop/contrastive_baseline", set...)
		n, err := r.NewNetwork()
		require.NoError(t, err)
		return activations(r, n)
	}
	require.Less(t, saved("model.frozen=layer3"), saved()/4)
}

func TestTheTrafficFollowsTheWireAndFrozenWeights(t *testing.T) {
	sent := func(set ...string) float64 {
		d, _ := planOnSOP(t, "sop/vit_s16", append(set, "workers=2")...)
		return float64(d.Sent[0].Bytes) / float64(d.Parameters)
	}
	require.InDelta(t, 6, sent(), 0.01)
	require.InDelta(t, 1, sent("train.wire=byte"), 0.01)
	require.InDelta(t, 3, sent("model.frozen=blocks.5"), 0.1)
}

func TestWholeClassesAreAFlawOnlyWithLiveBatchNorm(t *testing.T) {
	const row = "sop/multi_similarity_metrix_feature"
	d, r := planOnSOP(t, row, "batch.gpus=7")
	frozen, withFrozen := planOnSOP(t, row, "batch.gpus=8")
	require.False(t, d.HasNewFlaw(r, frozen, withFrozen))
	live, withLive := planOnSOP(t, row, "batch.gpus=8", "model.batchnorm=live", "mix.hardest=0")
	require.True(t, d.HasNewFlaw(r, live, withLive))
}

func TestTheRemedyForSpreadMixupOnTheHostHasBothKeys(t *testing.T) {
	d, r := planOnSOP(t, "sop/multi_similarity_metrix_feature", "batch.gpus=16", "mix.partners=batch", "batch.spread=yes")
	require.Contains(t, d.workOnHost(r), "--set mix.partners=shard --set mix.feature.hardest=2")
}
