//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/model"
)

// importOp converts the caller's rows to the stage's type and layout.
//
// Like all ops in this file, it emits commands for b.n rows. In forward, b.write allocates the buffer of the output, and b.keep
// a buffer that lasts until the backward pass. In backward, b.take gives the gradient with respect to the output, and b.addGradient
// passes on that of the input. An input with the flag image is the backbone's input, which needs no gradient. b.in and b.out are the
// buffers that the caller writes and reads: rows in a forward pass, and gradients in a backward pass.
type importOp struct{ x *value }

func (o *importOp) forward(b *builder) {
	x, size := o.x, int64(o.x.shape.Size())
	// The graph has a normalisation of pixels only if the caller gives images as bytes.
	if b.g.pixels != (pixels{}) {
		o.normalise(b)
		return
	}
	b.in = b.temporary(4 * size * int64(b.n))
	b.pack(x, b.write(x), b.in)
}

// normalise imports images that are given as bytes. A channel's scale is rounded as engine.Input rounds it.
func (o *importOp) normalise(b *builder) {
	x, from := o.x, b.g.pixels
	b.in, b.mirrored = b.temporary(int64(x.shape.Size())*int64(b.n)), b.temporary(int64(b.n))
	y := b.write(x)
	norm := kernels.Normalisation{Mean: from.mean}
	for i, d := range from.deviation {
		norm.Scale[i] = 1 / d
	}
	b.call(typed("pack_pixels", x), kernels.Each(int64(b.n)*int64(x.area())), y, b.in, b.mirrored, norm,
		int32(x.shape.H), int32(x.shape.W), int32(x.channels), int32(b.n))
}

func (o *importOp) backward(b *builder) {
	x := o.x
	if x.image {
		return
	}
	d := b.take(x)
	b.out = b.temporary(4 * int64(x.shape.Size()) * int64(b.n))
	b.unpack(x, b.out, d)
}

// exportOp converts the stage's output to plain floats for the caller.
type exportOp struct{ y *value }

func (o *exportOp) forward(b *builder) {
	y := o.y
	b.out = b.temporary(4 * int64(y.shape.Size()) * int64(b.n))
	b.unpack(y, b.out, y.buf)
}

func (o *exportOp) backward(b *builder) {
	y := o.y
	b.in = b.temporary(4 * int64(y.shape.Size()) * int64(b.n))
	d := b.temporary(y.bytes(b.n))
	b.pack(y, d, b.in)
	b.addGradient(y, d)
}

// pack converts the rows of a value from the caller's layout and type to the stage's. unpack converts them back.
func (b *builder) pack(v *value, to, from *buffer) {
	b.call(typed("pack", v), kernels.Tiles(v.area(), v.channels, b.n), to, from, int32(v.shape.C), int32(v.area()), int32(v.channels))
}

func (b *builder) unpack(v *value, to, from *buffer) {
	b.call(typed("unpack", v), kernels.Tiles(v.area(), v.channels, b.n), to, from, int32(v.channels), int32(v.area()))
}

// flattenOp makes plain single-precision rows, as the linear layer's weight wants them.
type flattenOp struct{ x, y *value }

func (o *flattenOp) forward(b *builder) {
	x := o.x
	b.unpack(x, b.write(o.y), x.buf)
}

func (o *flattenOp) backward(b *builder) {
	dy, x := b.take(o.y), o.x
	if x.image {
		return
	}
	dx := b.temporary(x.bytes(b.n))
	b.pack(x, dx, dy)
	b.addGradient(x, dx)
}

// reluOp is a ReLU that could not be fused with the op before it.
type reluOp struct{ x, y *value }

func (o *reluOp) forward(b *builder) {
	n := o.x.size(b.n)
	b.call(typed("relu", o.x), kernels.Each(n), b.write(o.y), o.x.buf, n)
}

func (o *reluOp) backward(b *builder) {
	dy, n := b.take(o.y), o.y.size(b.n)
	if o.x.image {
		return
	}
	dx := b.temporary(o.x.bytes(b.n))
	b.call(typed("relu_backward", o.y), kernels.Each(n), dx, dy, o.y.buf, n)
	b.addGradient(o.x, dx)
}

// joinOp adds two values.
type joinOp struct{ a, b, y *value }

func (o *joinOp) forward(b *builder) {
	n := o.y.size(b.n)
	b.call(typed("add", o.y), kernels.Each(n), b.write(o.y), o.a.buf, o.b.buf, n)
}

func (o *joinOp) backward(b *builder) {
	d := b.take(o.y)
	b.addGradient(o.a, d)
	b.addGradient(o.b, d)
}

func flag(set bool) int32 {
	if set {
		return 1
	}
	return 0
}

// maxPoolOp is max pooling. It saves the index of each window's maximum in from, as one byte, for the backward pass.
type maxPoolOp struct {
	l    *model.MaxPool
	x, y *value
	from *buffer
}

func (o *maxPoolOp) window(b *builder) kernels.Window {
	x, y := o.x.shape, o.y.shape
	return kernels.Window{
		N: int32(b.n), H: int32(x.H), W: int32(x.W), C: int32(o.x.channels), OH: int32(y.H), OW: int32(y.W),
		Kernel: int32(o.l.Kernel), Stride: int32(o.l.Stride), Pad: int32(o.l.Pad),
	}
}

func (o *maxPoolOp) forward(b *builder) {
	y := b.write(o.y)
	o.from = b.keep(o.y.size(b.n))
	b.call(typed("maxpool", o.x), kernels.Each(o.y.size(b.n)), y, o.from, o.x.buf, o.window(b))
}

func (o *maxPoolOp) backward(b *builder) {
	dy := b.take(o.y)
	if o.x.image {
		return
	}
	dx := b.temporary(o.x.bytes(b.n))
	b.call(typed("maxpool_backward", o.x), kernels.Each(o.x.size(b.n)), dx, dy, o.from, o.window(b))
	b.addGradient(o.x, dx)
}

// avgMaxOp is global average plus max pooling. It saves the index of each channel's maximum in from, for the backward pass.
type avgMaxOp struct {
	x, y *value
	from *buffer
}

func (o *avgMaxOp) forward(b *builder) {
	y := b.write(o.y)
	o.from = b.keep(4 * o.y.size(b.n))
	b.call(typed("avgmax", o.x), kernels.Each(o.y.size(b.n)), y, o.from, o.x.buf, int32(b.n), int32(o.x.area()), int32(o.x.channels))
}

func (o *avgMaxOp) backward(b *builder) {
	dy := b.take(o.y)
	if o.x.image {
		return
	}
	dx := b.temporary(o.x.bytes(b.n))
	b.call(typed("avgmax_backward", o.x), kernels.Each(o.x.size(b.n)), dx, dy, o.from, int32(b.n), int32(o.x.area()), int32(o.x.channels))
	b.addGradient(o.x, dx)
}

// l2Op divides rows by their L2 norms, which it saves for the backward pass.
type l2Op struct {
	x, y    *value
	lengths *buffer
}

func (o *l2Op) forward(b *builder) {
	y := b.write(o.y)
	o.lengths = b.keep(4 * int64(b.n))
	b.call("l2norm", kernels.Warps(b.n), y, o.lengths, o.x.buf, int32(b.n), int32(o.x.channels), float32(model.L2Eps))
}

func (o *l2Op) backward(b *builder) {
	dy := b.take(o.y)
	if o.x.image {
		return
	}
	dx := b.temporary(o.x.bytes(b.n))
	b.call("l2norm_backward", kernels.Warps(b.n), dx, dy, o.y.buf, o.lengths, int32(b.n), int32(o.x.channels), float32(model.L2Eps))
	b.addGradient(o.x, dx)
}
