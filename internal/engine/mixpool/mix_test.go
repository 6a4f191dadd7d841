package mixpool

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Package step compares the results with materialised mixes.

// Values repeat, as zeros do after a ReLU, so that the first of several maxima must be found.
func TestVectorKernelHasTheBitsOfThePlainOne(t *testing.T) {
	r := random.Of(1, random.Test)
	for _, slots := range []int{1, 2, 3, 50} {
		a, b := make([]float32, slots*lanes), make([]float32, slots*lanes)
		for range 50 {
			for i := range a {
				a[i], b[i] = 0.37*float32(r.IntN(4)-1), 1.1*float32(r.IntN(3)-1)
			}
			var got, want [lanes]float32
			var gotSlots, wantSlots [lanes]int32
			lambda := float32(r.Beta(2, 2))
			mixBlock(&got, &gotSlots, a, b, lambda)
			mixBlockPlain(&want, &wantSlots, a, b, lambda)
			require.Equal(t, want, got)
			require.Equal(t, wantSlots, gotSlots)
		}
	}
}

func TestPoolingsThatNeedMaterialisedMixesAreRefused(t *testing.T) {
	for spec, can := range map[model.Spec]bool{
		{Arch: "resnet18"}: true, {Arch: "clip_b32"}: true, {Arch: "convnext_tiny"}: true, {Arch: "siglip_b32", Cut: model.AfterPooling}: true,
		{Arch: "siglip_b32"}: false, {Arch: "resnet18", Pool: "gem"}: false, {Arch: "resnet18", Cut: "layer3"}: false,
	} {
		spec.Side, spec.Dim = 64, 8
		n, err := model.Build(spec)
		require.NoError(t, err)
		require.Equal(t, can, Of(n) != nil, "%+v", spec)
	}
}

func TestGradientsOutOfRangeAreAnError(t *testing.T) {
	n, err := model.Assemble("head", model.Shape{C: 2, H: 2, W: 2}, nil, model.EmbeddingHead(2, 2))
	require.NoError(t, err)
	p, m := Of(n), &Mixes{}
	p.Mix(m, make([]float32, 2*p.Width()), metrix.Operator{{J: 1, Lambda: 0.5}}, 1)
	for _, d := range []float64{math.NaN(), -1e6} {
		require.ErrorIs(t, p.MixBackward(make([]int64, 2*p.Width()), m, []float32{0, float32(d)}, 2, 1), exact.ErrRange)
	}
}
