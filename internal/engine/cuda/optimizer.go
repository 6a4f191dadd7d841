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
	n, gradients := int64(part.Len()), place{space: ofGrads, offset: floatBytes * int64(part.Lo)}
	b.launch("exact_float32", kernels.Each(n), gradients, place{space: ofSums, offset: exactBytes * int64(part.Lo)}, n)
	if clip > 0 {
		b.launch("clip_value", kernels.Each(n), gradients, clip, n)
	}
}

// optimizerStep emits the optimizer's update of the active part of the weights.
func (b *builder) optimizerStep(t *engine.Training, blocks *engine.Blocks, lr float64, active engine.Part) error {
	// A move has the scalars of one parameter group's update: its learning rate, its weight decay, and the count of its updates,
	// including this one. NextMoves advances those counts, and returns a move for each active group, from firstGroup on.
	firstGroup, moves, err := host.NextMoves(blocks, t, lr, active)
	if err != nil {
		return err
	}
	for i, move := range moves {
		if isFrozen := move.Count == 0; isFrozen {
			continue
		}
		g := t.Groups[firstGroup+i]
		n, at := int64(g.Hi-g.Lo), floatBytes*int64(g.Lo)
		params, grads, moment := place{space: ofParams, offset: at}, place{space: ofGrads, offset: at}, place{space: ofMoments, offset: at}
		if t.Optimizer.Name == "sgd" {
			b.launch("sgd", kernels.Each(n), params, moment, grads, float32(move.Rate), float32(move.Decay), float32(t.Optimizer.Momentum), n)
			continue
		}
		// Adam's second moments, the moving averages of the squared gradients, follow the first moments of all weights.
		secondMoment := place{space: ofMoments, offset: at + floatBytes*int64(len(blocks.Weights))}
		constants := optim.AdamConstantsOf(t.Optimizer, move, t.Optimizer.Name == "adamw")
		b.launch("adam", kernels.Each(n), params, moment, secondMoment, grads, constants, n)
	}
	return nil
}
