//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/model"
)

// layout says where the copies of the convolution weights lie that cuDNN computes with. A copy has the type of the
// activations and the layout KRSC, and its input channels are padded like those of the convolution's input.
type layout struct {
	model     *model.Network
	precision engine.Precision
	weights   map[model.Ref]*weights
	bytes     int64 // total size of the copies
}

// weights is the copy of one convolution's weight.
type weights struct {
	of *value // a value with the same element type as the copy
	// k and c are the output and input channels, taps is the pixels of the kernel, and padded is c with its padding.
	k, c, taps, padded int
	copy               place
}

func (w *weights) elements() int64 { return int64(w.k) * int64(w.taps) * int64(w.padded) }

func newLayout(m *model.Network, p engine.Precision) *layout {
	return &layout{model: m, precision: p, weights: map[model.Ref]*weights{}}
}

// weightsOf returns the copy of the weights of a convolution that reads x, and reserves its memory on the first call.
func (l *layout) weightsOf(c *model.Conv, x *value) *weights {
	w := l.weights[c.W]
	if w == nil {
		w = &weights{of: x, k: c.Out, c: c.In, taps: c.Kernel * c.Kernel, padded: x.channels, copy: place{space: ofWeights, at: l.bytes}}
		l.bytes += aligned(w.elements() * elementSize(x.bf16))
		l.weights[c.W] = w
	}
	return w
}

// copyWeights emits the commands that make all copies from the parameters.
func (b *builder) copyWeights() {
	for ref, w := range b.g.layout.weights {
		b.call(typed("weights", w.of), kernels.Each(w.elements()), w.copy, param(b, ref), int32(w.k), int32(w.c), int32(w.taps), int32(w.padded))
	}
}
