package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// Corrections implements engine.Corrected. The engine's rounding has changed in three ways since the first versions with the same
// Description. Corrections names those changes that affect a network on this processor. Runs store the names, which must therefore stay.
func (e *opener) Corrections(m *model.Network) (names []string) {
	usesAVX512 := e.lib.block == 16
	usesAVX2 := e.lib.isa == "avx2" // AVX2 is the best instruction set in use.
	hasSmallMap := func() bool {
		return anyLayer(m.Backbone, m.Input, slidesOverSmallMap) || anyLayer(m.Head, m.Features, slidesOverSmallMap)
	}
	// With AVX2, the first versions left windows over small maps to oneDNN's reference kernels. With older instructions they also left
	// most gradients to them, which affects every network.
	if !usesAVX512 && (!usesAVX2 || hasSmallMap()) {
		names = append(names, "small maps without oneDNN's reference")
	}
	// The first versions computed all tokens where only the class token is needed. With AVX2, both ways give the same bits.
	if !usesAVX2 && classTokenLayers(m) != nil {
		names = append(names, "class token alone")
	}
	// In emulated bf16, the first versions used a faulty oneDNN kernel for five tokens.
	emulatesBF16 := e.precision == engine.BF16 && e.lib.bf16 == 1
	if emulatesBF16 && anyLayer(m.Backbone, m.Input, fivePixels) {
		names = append(names, "five tokens in emulated bf16")
	}
	return names
}

// slidesOverSmallMap reports whether a window slides over a map that is one or two pixels wide.
func slidesOverSmallMap(l model.Layer, in model.Shape) bool {
	c, ok := l.(*model.Conv)
	return ok && c.Kernel > 1 && c.Pad > 0 && in.W <= 2
}

// fivePixels reports whether a layer has the shape that oneDNN gets wrong in emulated bf16, forward or backward: a product for each of
// five pixels or tokens, with more than 64 channels on either side. The function miscomputed in shim/shim.c has the same rule.
func fivePixels(l model.Layer, in model.Shape) bool {
	conv, _ := l.(*model.Conv)
	linear, _ := l.(*model.Linear)
	out := l.Output(in)
	isPointwise := (conv != nil && conv.Kernel == 1) || (linear != nil && linear.Each)
	return isPointwise && out.H*out.W == 5 && max(in.C, out.C) > 64
}

// anyLayer reports whether matches returns true for any layer and the shape of its input. It also looks inside residual blocks.
func anyLayer(layers []model.Layer, in model.Shape, matches func(model.Layer, model.Shape) bool) bool {
	next := in // the input of the next layer
	return slices.ContainsFunc(layers, func(l model.Layer) bool {
		x := next
		next = l.Output(x)
		if r, ok := l.(*model.Residual); ok {
			return anyLayer(r.Main, x, matches) || anyLayer(r.Shortcut, x, matches)
		}
		return matches(l, x)
	})
}
