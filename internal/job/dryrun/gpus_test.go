package dryrun

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestAdviceForGPUs(t *testing.T) {
	r, err := recipe.Parse("r.yaml", []byte("{model: {arch: resnet50}, batch: {classes: 4, images: 32, shards: 2}, engine: {precision: bf16}}"), nil)
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	require.InEpsilon(t, 4.09e9, multiplications(network.Backbone, network.Input), 0.01, "as torchvision counts them")

	small := *r
	small.Batch.Images = 4
	require.Less(t, imagesPerSecond(&small, network), imagesPerSecond(r, network)/4, "the host limits small shards")

	slow := LoadingOf(r, Data{}, nil)
	require.Empty(t, LoaderAdvice(0, slow.Demand(r, 1, 2)), "it was not timed")
	slow.Image = time.Millisecond
	require.Empty(t, LoaderAdvice(16, slow.Demand(r, 1, 2)))
	slow.Image = 10 * time.Millisecond
	require.Regexp(t, "5600 a second: it needs about 114 cores.*has 16; .*data.decoder=turbo.* or decode .* --side 0 --decoder go", LoaderAdvice(16, slow.Demand(r, 1, 2))[0])
	limited := *r
	limited.Engine.Threads = 3
	require.Contains(t, LoaderAdvice(100, slow.Demand(&limited, 2, 2))[0], "has 6;")
	require.Contains(t, LoaderAdvice(UnknownCores, slow.Demand(&limited, 2, 2))[0], "has 6;", "the key limits any machine")
	require.Regexp(t, "needs about 114 cores for the GPUs; .* --side 0", LoaderAdvice(UnknownCores, slow.Demand(r, 1, 2))[0])
	fast := slow
	fast.Image = 10 * time.Microsecond
	require.Empty(t, LoaderAdvice(UnknownCores, fast.Demand(r, 1, 2)), "one core loads all images")

	other := slow
	other.Pack.Delivery.Store = 256
	require.Regexp(t, "needs about 77 cores for the GPUs here, and has 16$", LoaderAdvice(16, slow.Demand(r, 1, 1), other.Demand(&small, 1, 2))[0], "no pack suits both")
	require.Regexp(t, "needs about 114 cores for the GPUs here, and has 16$", LoaderAdvice(16, slow.Demand(r, 1, 2), other.Demand(r, 1, 2).Later())[0])
	slow.Packed = true
	require.Empty(t, slow.speedRemedy())
}

// The loader takes 0.66 ms for a photograph of Grocery Store on an EPYC, and 1.5 ms on a Xeon.
func TestPhotographsThatAreNotAtHand(t *testing.T) {
	r, err := recipe.Load("../../../recipes/sop/metrix_8gpu.yaml", "data.decoder=turbo")
	require.NoError(t, err)
	data, _, err := Expected(r)
	require.NoError(t, err)
	l := LoadingOf(r, data, nil)
	require.InDelta(t, 1e-3, l.secondsPerImage(r), 1e-5)
	require.Regexp(t, "takes about 41.3 GiB: .* --side 0 --decoder turbo", l.speedRemedy())
}
