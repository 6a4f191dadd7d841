package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
)

// Each of four GPUs has one small shard of a large model, so the update takes the most memory. Cards grow in steps of 128 MiB.
func TestOnlyABandOfCardsNeedsAWorkerPerGPU(t *testing.T) {
	d, r := planOnSOP(t, "sop/vit_l14_8gpu", "engine.precision=bf16", "batch.gpus=0", "batch.micro=0", "batch.classes=4", "batch.images=2",
		"batch.shards=4", "loss.shards=1", "workers=4")
	var band []gpumemory.Card
	for limit := int64(2 << 30); limit < 20<<30; limit += 128 << 20 {
		if card := (gpumemory.Card{Name: "card", Limit: limit}); d.NeedsWorkerPerGPU(r, 2, 2, card) {
			band = append(band, card)
		}
	}
	require.NotEmpty(t, band)
	lowest, highest := band[0], band[len(band)-1]
	require.Greater(t, highest.Limit-lowest.Limit, int64(3<<29), "it is wider than what is left for NCCL")
	require.Greater(t, lowest.Limit, int64(4<<30), "a smaller card fits neither layout")
	require.Less(t, highest.Limit, int64(16<<30), "a larger card fits both")

	d.BeginsTogether = true
	require.NoError(t, d.OnGPUs(r, 1, lowest))
	require.Equal(t, []string{"card: fits, unless workers are lost"}, d.GPUFit)
}
