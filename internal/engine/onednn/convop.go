package onednn

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// convOp is a convolution or a linear layer. The methods of graph in this file add it to a graph, and its own methods emit its passes.
// A value is an activation in the graph, and a buffer is memory for one. r.at gives the address of a span's rows in a buffer, and the
// empty span stands for the buffer's start. forward, backwardData and backwardWeights also name oneDNN's three directions.
//
// b.step emits a closure that runs for each span of the current section, and b.later one that runs once in a given section. w.run calls
// a C kernel with its addresses and its numbers. w.convolve takes the addresses of the input, the weights, the bias and the output.
// In the backward directions, the same places hold the gradients that are read or written.
type convOp struct {
	c     *convolution // the layer: c.base is its geometry, whose flags are 0 or 1, and c.w and c.b are its weights and bias
	x, y  *value       // the input and the output
	other *value       // the other branch of a residual sum that is fused into the output, or nil (fuse.go)
	parts []convPart   // the parts of a row, if several workers share one row in Eval mode (parts.go)
}

// conv adds a convolution. In Eval mode a batch norm that follows it is folded into its weights, and a
// ReLU after that is fused into its kernel. rest is the layers after l, and absorbed the number of those that it has taken in.
func (g *graph) conv(l *model.Conv, rest []model.Layer, x *value) (y *value, absorbed int, err error) {
	var foldedLayer model.Layer
	relu := false
	if g.mode == engine.Eval {
		if bn, ok := firstLayer(rest).(*model.BatchNorm); ok {
			foldedLayer, absorbed = bn, 1
		}
		if _, ok := firstLayer(rest[absorbed:]).(*model.ReLU); ok {
			relu = true
			absorbed++
		}
	}
	y = g.newValue(l.Output(x.shape))
	base := g.geometry(x, y)
	base.kernelHeight, base.kernelWidth = int64(l.Kernel), int64(l.Kernel)
	base.stride, base.pad = int64(l.Stride), int64(l.Pad)
	base.relu = int64(asInt(relu))
	base.bias = int64(asInt(l.B != model.None || foldedLayer != nil)) // A folded batch norm always brings a bias.
	return y, absorbed, g.convolution(l.Name, l.W, l.B, foldedLayer, base, x, y)
}

// linear adds a linear layer, as a convolution whose window is the whole image. With l.Each, the window is one pixel.
func (g *graph) linear(l *model.Linear, x *value) (*value, error) {
	y := g.newValue(l.Output(x.shape))
	base := g.geometry(x, y)
	base.kernelHeight, base.kernelWidth, base.stride = int64(x.shape.H), int64(x.shape.W), 1
	if l.Each {
		base.kernelHeight, base.kernelWidth = 1, 1
	}
	base.bias = int64(asInt(l.B != model.None))
	return y, g.convolution(l.Name, l.W, l.B, nil, base, x, y)
}

// geometry describes a convolution from x to y. The caller adds the window and the bias. paired says that the products
// are in bfloat16, and plainInput that x is images in the caller's C x H x W layout.
func (g *graph) geometry(x, y *value) geometry {
	return geometry{
		bf16: int64(g.net.precision(g.stage)), paired: g.paired(), plainInput: int64(asInt(x.plain)),
		in: int64(x.shape.C), height: int64(x.shape.H), width: int64(x.shape.W),
		out: int64(y.shape.C), outHeight: int64(y.shape.H), outWidth: int64(y.shape.W),
	}
}

// convolution adds the op of a convolution or a linear layer from x to y. It tries channels last first, and otherwise takes the blocked
// layout. fold is the layer that is folded into the weights, or nil.
func (g *graph) convolution(name string, w, bias model.Ref, fold model.Layer, base geometry, x, y *value) (err error) {
	base = g.forInference(base, fold != nil)                     // In Eval mode, a layer may take other kernels.
	c := g.channelsLastConvolution(name, w, bias, fold, base, x) // c is nil if that layout does not apply.
	y.channelsLast = c != nil
	x = g.inLayout(x, y.channelsLast) // This adds an op that reorders x, if x has the other layout.
	if c == nil {
		// With pointwise, the kernels of shim/pointwise.h compute the layer in place of oneDNN's.
		base.pointwise = int64(asInt(g.net.lib.suitsPointwise(base)))
		if c, err = g.net.convolution(name, w, bias, fold, base); err != nil {
			return err
		}
	}
	// The weight gradient reads x, so x stays on the tape unless the backward pass can recompute it.
	if x.recomputer == nil {
		x.keep = true
	}
	g.convs = append(g.convs, c) // These are the layers whose packed weights must follow the parameters.
	var o op = &convOp{c: c, x: x, y: y}
	switch {
	case c.batched: // Our own kernels take many rows of this layer together (batched.go).
		o = &batchedOp{c: c, x: x, y: y}
	case c.base.packed != 0:
		o = &packedOp{c: c, x: x, y: y}
	}
	g.add(o, y, []model.Ref{w, bias}, x)
	return nil
}

// forward emits the step that computes the output.
func (o *convOp) forward(b *builder) {
	if b.section().parts > 1 {
		o.forwardInParts(b)
		return
	}
	c := o.c
	b.convolve(c, forward, o.x, o.y) // This only fits the section's spans to the convolution. w.convolve computes it.
	x, y := b.read(o.x), o.output(b) // With a fused residual sum, y already holds the other branch.
	// oneDNN may choose its order of summation by the number of rows, but an image must have the same embedding in any batch. So Eval mode
	// calls it for one row at a time. With channels last, suitsRows has already checked the bits.
	// Our own kernels, pointwise and Winograd's, are exempt too.
	rowByRow := b.g.mode == engine.Eval && c.base.channelsLast == 0 && c.base.pointwise == 0 &&
		b.lib.kernelOf(c.firstPrimitive[forward]) != "winograd"
	b.step(func(r *execution, w *worker, s span) {
		// Of callSpan, only the number of rows matters. The addresses say which rows these are; x.row and y.row are the bytes of a row.
		calls, callSpan := int64(1), s
		if rowByRow {
			calls, callSpan = s.rows(), span{0, 1}
		}
		for i := range calls {
			w.convolve(c, forward, callSpan, r.at(w, x, s)+uintptr(i*x.row), c.packed[forward].Address, c.bias(r.net),
				r.at(w, y, s)+uintptr(i*y.row))
		}
	})
}

// backward emits the gradient of the input, unless that is frozen, and those of the weights and the bias, if they are trained.
func (o *convOp) backward(b *builder) {
	// b.convolve may begin a new section, so it comes before the gradient is taken.
	if !o.x.frozen {
		b.convolve(o.c, backwardData, o.x, o.y)
	}
	dy := b.takeGradient(o.y)
	if !o.x.frozen {
		o.backwardData(b, dy)
	}
	if b.g.net.model.Trains(o.c.w, o.c.b) {
		o.backwardWeights(b, dy)
	}
}

// backwardData emits the gradient of the input, given dy, the gradient of the output.
func (o *convOp) backwardData(b *builder, dy *buffer) {
	c, dx := o.c, b.temporary(b.rowBytes(o.x))
	b.step(func(r *execution, w *worker, s span) {
		w.convolve(c, backwardData, s, r.at(w, dx, s), c.packed[backwardData].Address, 0, r.at(w, dy, s)) // The 0 stands for no bias.
	})
	b.giveGradient(o.x, dx)
}

// rowsPerWeightPiece returns the most rows in one piece of a weight gradient over n rows. Each piece is summed by itself, and the pieces
// are added in order, so the cut decides the rounding and depends only on n. There are at most eight pieces. The limit is never below
// two rows, since every piece costs a pass over the weights.
func rowsPerWeightPiece(n int) int { return max((n+7)/8, 2) }

// backwardWeights emits the weight gradient as extra tasks of a later section, in which dy, the gradient with respect to the output,
// is complete. The section after that adds up the pieces.
func (o *convOp) backwardWeights(b *builder, dy *buffer) {
	c, x := o.c, b.forwardValue(o.x) // x is the input, from the tape or recomputed.
	rowPieces := spans(b.n, rowsPerWeightPiece(b.n))
	// There are three ways: our matrix products, a kernel of ours whose tasks are ranges of output channels, or else oneDNN by pieces of rows.
	if suitsMatmulWeights(c.base) {
		o.weightsByMatmul(b, x, dy)
		return
	}
	tasks := len(rowPieces)
	kernel := o.kernelByOutputs(b, rowPieces) // This is the name of that kernel, or "" if none suits.
	byOutputs := kernel != ""
	if byOutputs {
		tasks = int(c.base.out) / o.outputsOfTask(b)
	}
	// The builder chooses the section, which is the next one or a later one. It needs tasks to know how many workers they keep busy.
	b.weightGradient(b.now()+1, tasks, x, dy, func(section int) {
		if byOutputs {
			o.weightsByOutputs(b, kernel, section, x, dy, len(rowPieces))
		} else {
			o.weightsByPieces(b, section, x, dy, rowPieces)
		}
		// After the section that follows, the gradients are complete and are reported.
		b.futureAfters[section+1] = append(b.futureAfters[section+1], func(r *execution) { r.report(c.w, c.b) })
	})
}

// weightsByPieces emits a weight gradient for each piece of rows in the given section, and their sum in the next section.
func (o *convOp) weightsByPieces(b *builder, section int, x, dy *buffer, rowPieces []span) {
	c := o.c
	for _, s := range rowPieces {
		if err := b.preparePrimitive(c, backwardWeights, s); err != nil { // This makes oneDNN's primitive for the piece's number of rows.
			b.err = err
			return
		}
	}
	// partials and biases hold the pieces' gradients one after the other, stride and biasStride bytes from each other. convWeights is
	// the bytes of one weight gradient in oneDNN's layout. A lower.Span is no range of rows: it gives a buffer's size and the first and
	// last section that use it, from which the slab plans its place.
	stride := aligned(c.lib.convWeights(c.firstPrimitive[backwardWeights]))
	partials := &buffer{Span: lower.Span{Bytes: stride * int64(len(rowPieces)), First: section, Last: section + 1}}
	biasStride := aligned(c.base.out * 4)
	biases := &buffer{Span: lower.Span{Bytes: biasStride * int64(len(rowPieces)), First: section, Last: section + 1}}
	b.slabBuffers = append(b.slabBuffers, partials, biases)
	for i, s := range rowPieces {
		b.later(section, func(r *execution, w *worker) {
			whole := span{}
			dw, db := r.at(w, partials, whole)+uintptr(i)*uintptr(stride), uintptr(0)
			if c.b != model.None {
				db = r.at(w, biases, whole) + uintptr(i)*uintptr(biasStride)
			}
			w.convolve(c, backwardWeights, s, r.at(w, x, s), dw, db, r.at(w, dy, s))
		})
	}
	// The sums take their strides in floats, of 4 bytes each.
	o.addUp(b, section+1, partials, stride/4, len(rowPieces))
	if c.b != model.None {
		// The kernel fold adds up the pieces. It has nothing to do with folding a layer into the weights. Its addresses are the pieces
		// and the sum, and its numbers the floats of a piece, the number of pieces, and their stride.
		fold := b.kernel("fold")
		b.later(section+1, func(r *execution, w *worker) {
			w.run(fold, [10]uintptr{r.at(w, biases, span{}), floats(r.net.grad(c.b))}, [8]int64{c.base.out, int64(len(rowPieces)), biasStride / 4})
		})
	}
}

// addUp emits tasks, in the given section, that add partial weight gradients to the caller's gradient. partials has count gradients,
// one for each piece of rows, which begin stride floats from each other.
func (o *convOp) addUp(b *builder, section int, partials *buffer, stride int64, count int) {
	c := o.c
	// convBlocked is 1 if the kernel unpack knows the layout of the partial gradients. unpack then converts and adds them in one pass.
	if c.lib.convBlocked(c.firstPrimitive[backwardWeights]) == 0 {
		o.addUpOpaqueLayout(b, section, partials, stride, count)
		return
	}
	channelsPerBlock := int64(b.lib.block)
	blocks, unpack := (c.base.out+channelsPerBlock-1)/channelsPerBlock, b.kernel("unpack")
	// Each task takes about a quarter of the blocks of output channels. c.taps is the number of pixels of the window.
	for _, blockRange := range spans(int(blocks), int(max(blocks/4, 1))) {
		b.later(section, func(r *execution, w *worker) {
			w.run(unpack, [10]uintptr{r.at(w, partials, span{}), floats(r.net.grad(c.w))},
				[8]int64{c.base.out, c.base.in, c.taps(), c.base.plainInput, stride, int64(count),
					int64(blockRange.lo), int64(blockRange.hi)})
		})
	}
}

// addUpOpaqueLayout is addUp for a layout of the weights that only oneDNN knows. For each piece, lib.pack converts the gradient to the
// plain layout, and the kernel fold adds it to the caller's.
func (o *convOp) addUpOpaqueLayout(b *builder, section int, partials *buffer, stride int64, count int) {
	c := o.c
	plain := &buffer{Span: lower.Span{Bytes: c.weightCount * 4, First: section, Last: section}}
	b.slabBuffers = append(b.slabBuffers, plain)
	fold := b.kernel("fold")
	b.later(section, func(r *execution, w *worker) {
		whole := span{}
		for i := range count {
			// w.call takes its addresses from w.p: the primitive, the piece's gradient, and the destination. fold then adds that one piece.
			w.p = [10]uintptr{c.firstPrimitive[backwardWeights], r.at(w, partials, whole) + uintptr(i)*uintptr(stride)*4, r.at(w, plain, whole)}
			if status := w.call(c.lib.pack); status != 0 {
				w.fail(c.name, status)
				return
			}
			w.run(fold, [10]uintptr{r.at(w, plain, whole), floats(r.net.grad(c.w))}, [8]int64{c.weightCount, 1, 0})
		}
	})
}
