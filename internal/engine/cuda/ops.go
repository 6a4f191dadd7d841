//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/model"
)

// The methods forward and backward of an op compute nothing: they emit the commands for b.rows rows into a builder. x is an op's input
// and y its output, and dx and dy are their gradients. A value is a tensor whose memory is buf. Its area is the number of pixels of a
// row, and its channels include any padding beyond shape.C.
//
// A forward method gets its output's buffer from allocateValue. A backward method gets the complete dy from takeGradient, and passes
// dx to addGradient, which sums the contributions of all ops that read x. It skips the backbone's input (isImage), which needs no gradient.
// temporary and saveForBackward allocate a number of bytes: the first within one pass, the second until the backward pass.
//
// launch takes a kernel's name, its geometry, and then its arguments, with the outputs first. kernelFor chooses the variant for a value's
// element type. The geometries Each, Tiles and Warps are for kernels over elements, over images that change layout, and over whole rows.
//
// b.in and b.out are the buffers that the engine's caller writes and reads: rows in a forward pass, and gradients in a backward pass.

// importOp begins a stage. It converts the caller's rows, which are NCHW floats or images as bytes, to the stage's type and to NHWC.
type importOp struct{ x *value }

func (o *importOp) forward(b *builder) {
	x, size := o.x, int64(o.x.shape.Size())
	// The graph has a normalisation of pixels only if the caller gives images as bytes.
	if b.graph.pixels != (pixelNorm{}) {
		o.normalise(b)
		return
	}
	b.in = b.temporary(floatBytes * size * int64(b.rows))
	b.pack(x, b.allocateValue(x), b.in)
}

// normalise imports images that are given as bytes. The caller writes a byte for each row to b.mirrored, which says whether to flip it.
// The kernel multiplies by the float32 reciprocal of a channel's deviation, so that it rounds as engine.Input prescribes.
func (o *importOp) normalise(b *builder) {
	x, pixels := o.x, b.graph.pixels
	b.in, b.mirrored = b.temporary(int64(x.shape.Size())*int64(b.rows)), b.temporary(int64(b.rows))
	y := b.allocateValue(x)
	norm := kernels.Normalisation{Mean: pixels.mean}
	for i, d := range pixels.deviation {
		norm.Scale[i] = 1 / d
	}
	b.launch(kernelFor("pack_pixels", x), kernels.Each(int64(b.rows)*int64(x.area())), y, b.in, b.mirrored, norm,
		int32(x.shape.H), int32(x.shape.W), int32(x.channels), int32(b.rows))
}

func (o *importOp) backward(b *builder) {
	x := o.x
	if x.isImage {
		return
	}
	dx := b.takeGradient(x)
	b.out = b.temporary(floatBytes * int64(x.shape.Size()) * int64(b.rows))
	b.unpack(x, b.out, dx)
}

// exportOp ends a stage. It converts the stage's output to NCHW floats for the caller.
type exportOp struct{ y *value }

func (o *exportOp) forward(b *builder) {
	y := o.y
	b.out = b.temporary(floatBytes * int64(y.shape.Size()) * int64(b.rows))
	b.unpack(y, b.out, y.buf)
}

func (o *exportOp) backward(b *builder) {
	y := o.y
	b.in = b.temporary(floatBytes * int64(y.shape.Size()) * int64(b.rows))
	dy := b.temporary(y.bytes(b.rows))
	b.pack(y, dy, b.in)
	b.addGradient(y, dy)
}

// pack converts the rows of a value from the caller's layout and type to the stage's. v only describes the rows.
func (b *builder) pack(v *value, to, from *buffer) {
	b.launch(kernelFor("pack", v), kernels.Tiles(v.area(), v.channels, b.rows), to, from, int32(v.shape.C), int32(v.area()), int32(v.channels))
}

// unpack converts the rows of a value back to NCHW floats. The value must have no padded channels.
func (b *builder) unpack(v *value, to, from *buffer) {
	b.launch(kernelFor("unpack", v), kernels.Tiles(v.area(), v.channels, b.rows), to, from, int32(v.channels), int32(v.area()))
}

// flattenOp turns each row into a float32 vector in the order CHW, which is the order of the columns of a linear layer's weight.
type flattenOp struct{ x, y *value }

func (o *flattenOp) forward(b *builder) {
	x := o.x
	b.unpack(x, b.allocateValue(o.y), x.buf)
}

func (o *flattenOp) backward(b *builder) {
	dy, x := b.takeGradient(o.y), o.x
	if x.isImage {
		return
	}
	dx := b.temporary(x.bytes(b.rows))
	b.pack(x, dx, dy)
	b.addGradient(x, dx)
}

// reluOp is a ReLU that could not be fused with the op before it.
type reluOp struct{ x, y *value }

func (o *reluOp) forward(b *builder) {
	n := o.x.numElements(b.rows)
	b.launch(kernelFor("relu", o.x), kernels.Each(n), b.allocateValue(o.y), o.x.buf, n)
}

func (o *reluOp) backward(b *builder) {
	dy, n := b.takeGradient(o.y), o.y.numElements(b.rows)
	if o.x.isImage {
		return
	}
	dx := b.temporary(o.x.bytes(b.rows))
	b.launch(kernelFor("relu_backward", o.y), kernels.Each(n), dx, dy, o.y.buf, n)
	b.addGradient(o.x, dx)
}

// addOp adds two values. In the backward pass both share the buffer of dy, which is safe because no command overwrites a gradient.
type addOp struct{ a, b, y *value }

func (o *addOp) forward(b *builder) {
	n := o.y.numElements(b.rows)
	b.launch(kernelFor("add", o.y), kernels.Each(n), b.allocateValue(o.y), o.a.buf, o.b.buf, n)
}

func (o *addOp) backward(b *builder) {
	dy := b.takeGradient(o.y)
	b.addGradient(o.a, dy)
	b.addGradient(o.b, dy)
}

// flag converts a boolean for a kernel.
func flag(set bool) int32 {
	if set {
		return 1
	}
	return 0
}

// maxPoolOp is max pooling. It saves the index of each window's maximum in argmax, as one byte, for the backward pass.
type maxPoolOp struct {
	l      *model.MaxPool
	x, y   *value
	argmax *buffer
}

// window describes the pooling to its kernels: N rows of H x W x C become N rows of OH x OW x C.
func (o *maxPoolOp) window(b *builder) kernels.Window {
	x, y := o.x.shape, o.y.shape
	return kernels.Window{
		N: int32(b.rows), H: int32(x.H), W: int32(x.W), C: int32(o.x.channels), OH: int32(y.H), OW: int32(y.W),
		Kernel: int32(o.l.Kernel), Stride: int32(o.l.Stride), Pad: int32(o.l.Pad),
	}
}

func (o *maxPoolOp) forward(b *builder) {
	y := b.allocateValue(o.y)
	o.argmax = b.saveForBackward(o.y.numElements(b.rows))
	b.launch(kernelFor("maxpool", o.x), kernels.Each(o.y.numElements(b.rows)), y, o.argmax, o.x.buf, o.window(b))
}

func (o *maxPoolOp) backward(b *builder) {
	dy := b.takeGradient(o.y)
	if o.x.isImage {
		return
	}
	dx := b.temporary(o.x.bytes(b.rows))
	b.launch(kernelFor("maxpool_backward", o.x), kernels.Each(o.x.numElements(b.rows)), dx, dy, o.argmax, o.window(b))
	b.addGradient(o.x, dx)
}

// avgMaxOp is global average plus max pooling. It saves the index of each channel's maximum in argmax, as an int32, for the backward pass.
type avgMaxOp struct {
	x, y   *value
	argmax *buffer
}

func (o *avgMaxOp) forward(b *builder) {
	y := b.allocateValue(o.y)
	o.argmax = b.saveForBackward(indexBytes * o.y.numElements(b.rows))
	b.launch(kernelFor("avgmax", o.x), kernels.Each(o.y.numElements(b.rows)), y, o.argmax, o.x.buf, int32(b.rows), int32(o.x.area()), int32(o.x.channels))
}

func (o *avgMaxOp) backward(b *builder) {
	dy := b.takeGradient(o.y)
	if o.x.isImage {
		return
	}
	dx := b.temporary(o.x.bytes(b.rows))
	b.launch(kernelFor("avgmax_backward", o.x), kernels.Each(o.x.numElements(b.rows)), dx, dy, o.argmax, int32(b.rows), int32(o.x.area()), int32(o.x.channels))
	b.addGradient(o.x, dx)
}

// l2Op divides rows by their L2 norms, which it saves for the backward pass. Its rows are float32 vectors, so its kernels have no variants.
type l2Op struct {
	x, y     *value
	rowNorms *buffer
}

func (o *l2Op) forward(b *builder) {
	y := b.allocateValue(o.y)
	o.rowNorms = b.saveForBackward(floatBytes * int64(b.rows))
	b.launch("l2norm", kernels.Warps(b.rows), y, o.rowNorms, o.x.buf, int32(b.rows), int32(o.x.channels), float32(model.L2Eps))
}

func (o *l2Op) backward(b *builder) {
	dy := b.takeGradient(o.y)
	if o.x.isImage {
		return
	}
	dx := b.temporary(o.x.bytes(b.rows))
	b.launch("l2norm_backward", kernels.Warps(b.rows), dx, dy, o.y.buf, o.rowNorms, int32(b.rows), int32(o.x.channels), float32(model.L2Eps))
	b.addGradient(o.x, dx)
}
