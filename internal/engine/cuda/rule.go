//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/optim"
)

// sumsToGradients emits the conversion of a part's exact sums to float gradients, clipped by value if clip is positive.
func (b *builder) sumsToGradients(part engine.Part, clip float32) {
	n, gradients := int64(part.Len()), place{space: ofGrads, at: 4 * int64(part.Lo)}
	b.call("exact_float32", kernels.Each(n), gradients, place{space: ofSums, at: 8 * int64(part.Lo)}, n)
	if clip > 0 {
		b.call("clip_value", kernels.Each(n), gradients, clip, n)
	}
}

// move emits the optimizer's update of the active part of the weights.
func (b *builder) move(t *engine.Training, blocks *engine.Blocks, lr float64, active engine.Part) error {
	first, moves, err := host.NextMoves(blocks, t, lr, active)
	if err != nil {
		return err
	}
	for i, m := range moves {
		if m.Count == 0 {
			continue
		}
		g := t.Groups[first+i]
		n, at := int64(g.Hi-g.Lo), 4*int64(g.Lo)
		params, grads, moment := place{space: ofParams, at: at}, place{space: ofGrads, at: at}, place{space: ofMoments, at: at}
		if t.Optimizer.Name == "sgd" {
			b.call("sgd", kernels.Each(n), params, moment, grads, float32(m.Rate), float32(m.Decay), float32(t.Optimizer.Momentum), n)
			continue
		}
		square := place{space: ofMoments, at: at + 4*int64(len(blocks.Weights))}
		b.call("adam", kernels.Each(n), params, moment, square, grads, optim.AdamConstantsOf(t.Optimizer, m, t.Optimizer.Name == "adamw"), n)
	}
	return nil
}
