package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// Corrections names what the engine computes with other bits than the first versions with the same Description did, for
// a network. They left windows over maps of one or two pixels to oneDNN's reference where there is no AVX-512, and most
// gradients where there is no AVX2. They computed all tokens where one is needed: with AVX2 that has the same bits. In
// emulated bf16, they took a wrong kernel of oneDNN for five tokens.
func (e *opener) Corrections(m *model.Network) (names []string) {
	if e.lib.block != 16 && (e.lib.isa != "avx2" || anyLayer(m.Backbone, m.Input, small) || anyLayer(m.Head, m.Features, small)) {
		names = append(names, "small maps without oneDNN's reference")
	}
	if e.lib.isa != "avx2" && shorten(m) != nil {
		names = append(names, "class token alone")
	}
	if e.precision == engine.BF16 && e.lib.bf16 == 1 && anyLayer(m.Backbone, m.Input, fivePixels) {
		names = append(names, "five tokens in emulated bf16")
	}
	return names
}

// small reports whether a window slides over a map of one or two pixels.
func small(l model.Layer, in model.Shape) bool {
	c, ok := l.(*model.Conv)
	return ok && c.Kernel > 1 && c.Pad > 0 && in.W <= 2
}

// fivePixels reports whether a layer has the shape that miscomputed in the shim describes, forward or backward.
func fivePixels(l model.Layer, in model.Shape) bool {
	conv, _ := l.(*model.Conv)
	linear, _ := l.(*model.Linear)
	out := l.Output(in)
	return (conv != nil && conv.Kernel == 1 || linear != nil && linear.Each) && out.H*out.W == 5 && max(in.C, out.C) > 64
}

// anyLayer reports whether a layer, also in a residual block, satisfies is with the shape of its input.
func anyLayer(layers []model.Layer, in model.Shape, is func(model.Layer, model.Shape) bool) bool {
	return slices.ContainsFunc(layers, func(l model.Layer) bool {
		x := in
		in = l.Output(in)
		if r, ok := l.(*model.Residual); ok {
			return anyLayer(r.Main, x, is) || anyLayer(r.Shortcut, x, is)
		}
		return is(l, x)
	})
}
