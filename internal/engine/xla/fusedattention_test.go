package xla

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// BenchmarkFusedAttention compares cuDNN's attention with attention by matrix products, for a ViT-S/16 on an NVIDIA GPU. It reports the
// speed, the relative distance of the gradients, and whether two runs give the same bits.
func BenchmarkFusedAttention(b *testing.B) {
	const batch = 128
	m, err := model.Build(model.Spec{Arch: "vit_s16", Side: 224, Dim: 384})
	require.NoError(b, err)
	var plain []float32
	for _, way := range []string{"products", "cudnn"} {
		b.Run(way, func(b *testing.B) {
			d := available(b, engine.BF16).(*device)
			if d.platform != "cuda" {
				b.Skip("needs an NVIDIA GPU")
			}
			d.fusedAttention = way == "cudnn"
			x := ramp(batch * m.Input.Size())
			var tr *enginetest.Trainer
			gradients := func() []float32 {
				tr = enginetest.NewTrainer(b, d, m, batch, 2, metrix.Mix{})
				tr.Step(b, x, 1e-5)
				return append([]float32{}, tr.Backbone.Of(tr.Sums)...)
			}
			first, second := gradients(), gradients()
			if plain == nil {
				plain = first
			}
			tr.Alone = true
			tr.Step(b, x, 1e-5)
			for b.Loop() {
				tr.Step(b, x, 1e-5)
			}
			same, apart, length := 1.0, 0.0, 0.0
			for i, v := range plain {
				apart, length = apart+math.Pow(float64(first[i]-v), 2), length+math.Pow(float64(v), 2)
				if first[i] != second[i] {
					same = 0
				}
			}
			b.ReportMetric(float64(batch*b.N)/b.Elapsed().Seconds(), "images/s")
			b.ReportMetric(same, "same-bits")
			b.ReportMetric(math.Sqrt(apart/length), "distance")
		})
	}
}
