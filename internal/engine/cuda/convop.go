//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/model"
)

// convOp is a convolution. cuDNN computes it, and a separate kernel adds the bias.
type convOp struct {
	l       *model.Conv
	weights *convWeights
	x, y    *value
}

func (o *convOp) shape(b *builder) convShape {
	x, y := o.x.shape, o.y.shape
	return convShape{
		bf16: o.x.bf16, n: b.rows, c: o.x.channels, h: x.H, w: x.W, k: o.y.channels, kernel: o.l.Kernel,
		stride: o.l.Stride, pad: o.l.Pad, oh: y.H, ow: y.W,
	}
}

// emit emits one call of cuDNN, which writes one of its three operands from the other two: y in the direction forward, x in backwardData,
// and w in backwardWeights. In the backward directions, y and the operand that is written are gradients.
func (o *convOp) emit(b *builder, direction int, x, w, y place) {
	c := &convCall{shape: o.shape(b), direction: direction, layer: o.l.Name, x: x, w: w, y: y}
	b.emit(command{conv: c}, x, w, y)
}

// forward emits the convolution, and then adds the bias to its output in place.
func (o *convOp) forward(b *builder) {
	y := b.allocateValue(o.y)
	o.emit(b, forward, placeOf(o.x.buf), o.weights.place, placeOf(y))
	if o.l.B != model.None {
		pixels := int64(b.rows) * int64(o.y.area())
		b.launch(kernelFor("bias", o.y), kernels.Each(pixels*int64(o.y.channels)), y, param(b, o.l.B), pixels, int32(o.y.channels))
	}
}

// backward emits the gradients of the weights, of the bias and, unless x is the image, of x. cuDNN writes the weights' gradient in the
// type and the padded layout of their copy (layout.go), from which the kernel weights_gradient takes it to the parameter's gradient.
func (o *convOp) backward(b *builder) {
	dy := b.takeGradient(o.y)
	dw := b.temporary(o.weights.elements() * elementSize(o.x.bf16))
	o.emit(b, backwardWeights, placeOf(o.x.buf), placeOf(dw), placeOf(dy))
	w := o.weights
	b.launch(kernelFor("weights_gradient", o.x), kernels.Each(int64(w.outChannels)*int64(w.inChannels)*int64(w.taps)), grad(b, o.l.W), dw,
		int32(w.outChannels), int32(w.inChannels), int32(w.taps), int32(w.paddedChannels))
	if o.l.B != model.None {
		b.biasGradient(o.l.B, o.y, dy)
	}
	if o.x.isImage {
		return
	}
	dx := b.temporary(o.x.bytes(b.rows))
	o.emit(b, backwardData, placeOf(dx), w.place, placeOf(dy))
	b.addGradient(o.x, dx)
}

// biasGradient adds the sums of dy over rows and pixels to a bias's gradient. One kernel sums each slice of the pixels, and
// a second adds up these partial sums.
func (b *builder) biasGradient(bias model.Ref, y *value, dy *buffer) {
	pixels, c := b.rows*y.area(), y.channels
	g := columnGeometry(pixels, y, 1) // The pixels of all rows count as those of one image.
	slices := g.Slices()
	partial := b.temporary(floatBytes * int64(slices) * int64(c))
	b.launch(kernelFor("bias_partial", y), g, partial, dy, int32(pixels), int32(c))
	b.launch("bias_reduce", kernels.Channels(c), grad(b, bias), partial, int32(slices), int32(c))
}
