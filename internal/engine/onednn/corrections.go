package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// Corrections names the changes through which this engine rounds a network differently from the first versions with the same Description
// did. Those versions differed in three ways. Without AVX-512 they left windows over maps of one or two pixels to oneDNN's reference
// kernels, and without AVX2 also most gradients. They computed all tokens where only one is needed, which with AVX2 gives the same
// bits. In emulated bf16, they used a faulty oneDNN kernel for five tokens.
func (e *opener) Corrections(m *model.Network) (names []string) {
	if e.lib.block != 16 && (e.lib.isa != "avx2" || anyLayer(m.Backbone, m.Input, slidesOverSmallMap) || anyLayer(m.Head, m.Features, slidesOverSmallMap)) {
		names = append(names, "small maps without oneDNN's reference")
	}
	if e.lib.isa != "avx2" && classTokenLayers(m) != nil {
		names = append(names, "class token alone")
	}
	if e.precision == engine.BF16 && e.lib.bf16 == 1 && anyLayer(m.Backbone, m.Input, fivePixels) {
		names = append(names, "five tokens in emulated bf16")
	}
	return names
}

// slidesOverSmallMap reports whether a window slides over a map of one or two pixels.
func slidesOverSmallMap(l model.Layer, in model.Shape) bool {
	c, ok := l.(*model.Conv)
	return ok && c.Kernel > 1 && c.Pad > 0 && in.W <= 2
}

// fivePixels reports whether a layer has the shape that the shim's function miscomputed describes, forward or backward.
func fivePixels(l model.Layer, in model.Shape) bool {
	conv, _ := l.(*model.Conv)
	linear, _ := l.(*model.Linear)
	out := l.Output(in)
	return (conv != nil && conv.Kernel == 1 || linear != nil && linear.Each) && out.H*out.W == 5 && max(in.C, out.C) > 64
}

// anyLayer reports whether matches returns true for any layer and the shape of its input. It also looks inside residual blocks.
func anyLayer(layers []model.Layer, in model.Shape, matches func(model.Layer, model.Shape) bool) bool {
	return slices.ContainsFunc(layers, func(l model.Layer) bool {
		x := in
		in = l.Output(in)
		if r, ok := l.(*model.Residual); ok {
			return anyLayer(r.Main, x, matches) || anyLayer(r.Shortcut, x, matches)
		}
		return matches(l, x)
	})
}
