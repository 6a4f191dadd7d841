package loader

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/sampler"
)

// The first three images are copies of one file, so only their augmentation tells them apart.
func TestAugmentationDependsOnEachOfItsKeys(t *testing.T) {
	src := source(t, false)
	src.Transform.Scale = [2]float64{0.1, 1}
	original, err := os.ReadFile(src.Split.File(0))
	require.NoError(t, err)
	for image := range 3 {
		require.NoError(t, os.WriteFile(src.Split.File(image), original, 0o644))
	}
	testenv.DependsOnEachKey(t, "seed epochs image use", func(k map[string]int) any {
		const epochs = 3 // since two crops of so small an image can be the same
		var items []sampler.Item
		for epoch := range epochs {
			items = append(items, sampler.Item{Epoch: epochs*k["epochs"] + epoch, Image: k["image"], Use: k["use"]})
		}
		src.Seed = uint64(k["seed"])
		rows := src.newBuffer(len(items))
		require.NoError(t, src.fill(t.Context(), rows, items))
		return rows
	})
}
