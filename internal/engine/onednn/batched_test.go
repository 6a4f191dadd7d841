package onednn

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Whole architectures have the same gradients with and without the batched kernels, up to rounding.
func TestBatchedKernelsAgreeWithTheOthers(t *testing.T) {
	testenv.Long(t)
	e := available(t, engine.F32)
	for _, spec := range []model.Spec{
		{Arch: "resnet18", Side: 64, Dim: 128, Norm: "group"},
		{Arch: "convnext_tiny", Side: 32, Dim: 128, Width: 32, DropPath: 0.1},
		{Arch: "vit_s14", Side: 28, Dim: 128, Width: 192, LoRA: 4},
		{Arch: "clip_b32", Side: 64, Dim: 128, Width: 192},
		{Arch: "siglip_b32", Side: 64, Dim: 128, Width: 192},
		{Arch: "dinov3_s16", Side: 32, Dim: 128, Width: 192, Registers: 2},
	} {
		t.Run(spec.Arch, func(t *testing.T) {
			m, err := model.Build(spec)
			require.NoError(t, err)
			want := backboneGradient(t, e, m)
			m.BatchedKernels = true
			got := backboneGradient(t, e, m)
			var difference, size float64
			for i, w := range want {
				difference += float64((got[i] - w) * (got[i] - w))
				size += float64(w * w)
			}
			t.Logf("relative difference %.2g", math.Sqrt(difference/size))
			require.Positive(t, difference, "no layer takes the batched kernels")
			most := 1e-4
			if spec.Arch == "resnet18" {
				most = 5e-2 // each ReLU that rounding turns is off by a whole value
			}
			require.Less(t, math.Sqrt(difference/size), most)
		})
	}
}

func backboneGradient(t *testing.T, e engine.Engine, m *model.Network) []float32 {
	const rows = 8
	tr := enginetest.NewTrainer(t, e, m, rows, 2, metrix.Mix{})
	tr.Step(t, noise(rows*m.Input.Size()), 1e-3)
	return tr.Backbone.Of(tr.Sums)
}
