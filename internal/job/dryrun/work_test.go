package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// The legs of a ResNet-50 match the xla engine's and bench/model's. The legs of any network add up to its whole backward pass.
func TestLegsCoverTheBackbone(t *testing.T) {
	for _, arch := range []string{"resnet50", "vit_s14", "convnext_tiny", "conv4"} {
		r, err := recipe.Parse("r.yaml", []byte("model: {arch: "+arch+"}"), nil)
		require.NoError(t, err)
		n, err := r.NewNetwork()
		require.NoError(t, err)
		var sizes []float64
		var gradients, compute, launch float64
		for _, leg := range legs(n) {
			sizes = append(sizes, leg.Gradients)
			gradients += leg.Gradients
			compute += leg.Compute
			launch += leg.Launch
		}
		lo, hi := n.StageRange(model.Backbone)
		require.InEpsilon(t, hi-lo, gradients, 1e-9, arch)
		require.InDelta(t, 1, compute, 1e-9, arch)
		require.InDelta(t, 1, launch, 1e-9, arch)
		if arch == "resnet50" {
			require.Len(t, sizes, 8)
			require.InEpsilonSlice(t, []float64{4.46e6, 4.46e6, 6.04e6, 2.23e6, 2.23e6, 2.63e6, 1.22e6, 0.23e6}, sizes, 0.03)
		}
	}
}
