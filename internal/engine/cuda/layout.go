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
	weights   map[model.Ref]*convWeights
	bytes     int64 // total size of the copies
}

// convWeights is the copy of one convolution's weight.
type convWeights struct {
	typeOf                  *value // a value with the same element type as the copy
	outChannels, inChannels int
	taps                    int // pixels of the kernel
	paddedChannels          int // inChannels with their padding
	place                   place
}

func (w *convWeights) elements() int64 {
	return int64(w.outChannels) * int64(w.taps) * int64(w.paddedChannels)
}

func newLayout(m *model.Network, p engine.Precision) *layout {
	return &layout{model: m, precision: p, weights: map[model.Ref]*convWeights{}}
}

// weightsOf returns the copy of the weights of a convolution that reads x, and reserves its memory on the first call.
func (l *layout) weightsOf(c *model.Conv, x *value) *convWeights {
	w := l.weights[c.W]
	if w == nil {
		w = &convWeights{typeOf: x, outChannels: c.Out, inChannels: c.In, taps: c.Kernel * c.Kernel, paddedChannels: x.channels, place: place{space: ofWeights, offset: l.bytes}}
		l.bytes += aligned(w.elements() * elementSize(x.bf16))
		l.weights[c.W] = w
	}
	return w
}

// copyWeights emits the commands that make all copies from the parameters.
func (b *builder) copyWeights() {
	for ref, w := range b.graph.layout.weights {
		b.launch(kernelFor("weights", w.typeOf), kernels.Each(w.elements()), w.place, param(b, ref), int32(w.outChannels), int32(w.inChannels), int32(w.taps), int32(w.paddedChannels))
	}
}
