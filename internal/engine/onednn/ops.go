package onednn

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// This file has the ops without parameters. A method of graph adds an op, whose methods forward and backward later emit its steps.
//
// A value is an activation, and a buffer is memory for one. b.read returns the buffer of an input, b.write makes that of an output,
// and b.temporary makes one that is not kept, given the bytes of a row. b.kernel returns the address of the C kernel with a name.
// In a step's closure, r.at is the address of a buffer for the rows of the span s, which begin at s.lo, and floats that of a slice.
// w.run calls a kernel with its addresses, of which the output comes first, and its integers. Unused entries are 0.
//
// An op with a method division can divide a row among threads (parts.go). It emits its forward pass with stepOver, whose closure
// computes one portion p of the row, at the addresses that r.in gives. g.add(op, y, nil, x) adds an op that computes y from x and
// learns nothing. b.elementwise is the division of an op whose portions do not depend on each other.

// importOp brings the caller's rows into the stage's precision and layout.
type importOp struct {
	x     *value      // the imported value
	from  model.Shape // shape of the caller's rows
	patch int         // side of the patches that become pixels of x; 0 if pixels stay what they are
}

// kernel returns the name of the kernel that writes the layout of x, and a function that gives its integer arguments.
// patches_last also serves images without patches, whose pixels it takes as patches of side 1.
func (o *importOp) kernel() (name string, numbers func(rows int64) [8]int64) {
	channels, height, width := int64(o.from.C), int64(o.from.H), int64(o.from.W)
	switch {
	case o.x.channelsLast:
		return "patches_last", func(rows int64) [8]int64 { return [8]int64{rows, channels, height, width, int64(max(o.patch, 1))} }
	case o.x.plain: // x keeps the caller's layout, C x H x W.
		return "plain", func(rows int64) [8]int64 { return [8]int64{rows * int64(o.from.Size())} }
	case o.patch > 0:
		return "patches", func(rows int64) [8]int64 { return [8]int64{rows, channels, height, width, int64(o.patch)} }
	}
	// The kernel pack writes the blocked layout, and unblock is its inverse.
	return "pack", func(rows int64) [8]int64 { return [8]int64{rows, int64(o.x.shape.C), pixels(o.x)} }
}

// forward converts r.x, the caller's rows.
func (o *importOp) forward(b *builder) {
	x, size := b.write(o.x), o.from.Size()
	name, numbers := o.kernel()
	kernel := b.kernel(name)
	b.step(func(r *execution, w *worker, s span) {
		w.run(kernel, [10]uintptr{r.at(w, x, s), floats(r.x[s.lo*size:])}, numbers(s.rows()))
	})
}

// backward hands the gradient with respect to the stage's input out as plain floats, in r.dMaps.
func (o *importOp) backward(b *builder) {
	if o.x.frozen {
		return
	}
	d, unblock := b.takeGradient(o.x), b.kernel("unblock")
	size, channels, area := o.x.shape.Size(), int64(o.x.shape.C), pixels(o.x)
	b.step(func(r *execution, w *worker, s span) {
		w.run(unblock, [10]uintptr{floats(r.dMaps[s.lo*size:]), r.at(w, d, s)}, [8]int64{s.rows(), channels, area})
	})
}

// exportOp hands the stage's output out as plain floats, in r.out.
type exportOp struct{ y *value }

func (o *exportOp) forward(b *builder) {
	y, unblock := b.read(o.y), b.kernel("unblock")
	size, channels, area := o.y.shape.Size(), int64(o.y.shape.C), pixels(o.y)
	b.step(func(r *execution, w *worker, s span) {
		w.run(unblock, [10]uintptr{floats(r.out[s.lo*size:]), r.at(w, y, s)}, [8]int64{s.rows(), channels, area})
	})
}

// backward brings r.dOut, the caller's gradient of the output, into the blocked layout. The backward pass begins with it.
func (o *exportOp) backward(b *builder) {
	d, pack := b.temporary(b.rowBytes(o.y)), b.kernel("pack")
	size, channels, area := o.y.shape.Size(), int64(o.y.shape.C), pixels(o.y)
	b.step(func(r *execution, w *worker, s span) {
		w.run(pack, [10]uintptr{r.at(w, d, s), floats(r.dOut[s.lo*size:])}, [8]int64{s.rows(), channels, area})
	})
	b.giveGradient(o.y, d)
}

// reluOp is a ReLU that could not be fused into the op before it.
type reluOp struct{ x, y *value }

// relu adds a ReLU. Its backward pass reads its own output, which is therefore kept.
func (g *graph) relu(x *value) *value {
	y := g.like(x) // a new value with the shape and the layout of x
	y.keep, y.readByProducer = true, true
	return g.add(&reluOp{x, y}, y, nil, x)
}

func (o *reluOp) division(b *builder) division { return b.elementwise(o.y) }

func (o *reluOp) forward(b *builder) {
	x, y, relu := b.read(o.x), b.write(o.y), b.kernel("relu")
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		w.run(relu, [10]uintptr{r.in(w, y, s, p), r.in(w, x, s, p)}, [8]int64{p.values * s.rows()})
	})
}

// backward takes the gradient as one or two summands. One kernel adds them, and clears the sum wherever the output is not above 0.
func (o *reluOp) backward(b *builder) {
	g0, g1 := b.takeGradients(o.y)
	d := b.gradientTarget(g0, g1)   // one of the summands if it may be overwritten, or else a new buffer
	b.join(d, g0, g1, o.y.buf, o.y) // The kept output is the mask, and o.y gives the shape.
	b.giveGradient(o.x, d)
}

// joinOp adds two values: y = a + b.
type joinOp struct {
	a, b, y *value
	relu    bool // A ReLU is fused into the sum. Such an op has no backward pass.
}

func (o *joinOp) division(b *builder) division { return b.elementwise(o.y) }

func (o *joinOp) forward(b *builder) {
	left, right, y, join := b.read(o.a), b.read(o.b), b.write(o.y), b.kernel("join")
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		w.run(join, [10]uintptr{r.in(w, y, s, p), r.in(w, left, s, p), r.in(w, right, s, p)}, [8]int64{p.values * s.rows(), int64(asInt(o.relu))})
	})
}

func (o *joinOp) backward(b *builder) {
	d := b.takeGradient(o.y)
	// Both inputs get the same buffer, so the backward pass of neither may overwrite it.
	d.shared = true
	b.giveGradient(o.a, d)
	b.giveGradient(o.b, d)
}

// dropOp is stochastic depth: it multiplies the rows of a branch by the factors of engine.Forward.Keep, and adds another branch:
// y = factor * x + other.
type dropOp struct {
	dropIndex   int // index of the branch in model.Network.Drops
	x, other, y *value
}

// dropFactors returns the factors of stochastic depth for one call, which its tape stores as tape.keep. For each branch and row, one
// channel block is filled with the factor. A block of zeros for each row follows. The factors come from engine.Forward.Keep by way
// of net.mem.Keep, and are 1 without it. The name Keep has nothing to do with kept values.
func (net *network) dropFactors(p *program) []float32 {
	drops, block := len(net.model.Drops), net.lib.block
	if drops == 0 || p.mode == engine.Eval {
		return nil
	}
	all := make([]float32, (drops+1)*p.n*block)
	for i := range drops * p.n * block { // p.n is the number of rows.
		all[i] = 1
		if net.mem.Keep != nil {
			all[i] = net.mem.Keep[i/block]
		}
	}
	return all
}

// numbers returns the kernels' integer arguments. They treat a row as one channel block, since all its values have the same factor.
// The integers are the rows, the blocks of a row, the pixels of a block, and the floats from one row's factors to the next row's.
func (o *dropOp) numbers(b *builder, s span) [8]int64 {
	return [8]int64{s.rows(), 1, b.blocks(o.x) * pixels(o.x), int64(b.lib.block)}
}

// factors returns the address of a span's factors for a branch. The index after the last branch gives the zeros, which the
// kernel affine takes as its shift.
func (o *dropOp) factors(r *execution, branch int, s span) uintptr {
	return floats(r.tape.keep[(branch*r.n+s.lo)*r.net.lib.block:])
}

// forward uses the kernel affine, which computes y = scale * x + shift + other.
func (o *dropOp) forward(b *builder) {
	x, other, y, affine := b.read(o.x), b.read(o.other), b.write(o.y), b.kernel("affine")
	b.step(func(r *execution, w *worker, s span) {
		w.run(affine, [10]uintptr{
			r.at(w, y, s), r.at(w, x, s), r.at(w, other, s), o.factors(r, o.dropIndex, s), o.factors(r, len(r.net.model.Drops), s),
		}, o.numbers(b, s))
	})
}

func (o *dropOp) backward(b *builder) {
	dy, slope := b.takeGradient(o.y), b.kernel("slope")
	// With the address 0 in place of x, the kernel slope computes dx = factor * dy. dy itself passes to the other branch, and must not
	// be overwritten.
	dy.shared = true
	dx := b.temporary(dy.row)
	b.step(func(r *execution, w *worker, s span) {
		w.run(slope, [10]uintptr{r.at(w, dx, s), r.at(w, dy, s), 0, o.factors(r, o.dropIndex, s)}, o.numbers(b, s))
	})
	b.giveGradient(o.x, dx)
	b.giveGradient(o.other, dy)
}

// kernelOp is an op without parameters that is one kernel in each direction, such as a pooling or an L2 normalisation. Its notes are
// what the forward kernel saves for the backward kernel, such as the indices of maxima or the lengths of rows.
type kernelOp struct {
	x, y       *value
	readsInput bool  // the backward pass reads x
	anyLayout  bool  // one backward kernel serves both the blocked layout and channels last
	scratch    int64 // bytes of scratch memory that each worker needs for the kernels
	// table has constants that both kernels read, such as the cosines and sines of a rotary embedding.
	table                []float32
	notes                *buffer                               // set by forward, for backward
	recomputesInBackward bool                                  // the backward kernel can also recompute y, with the same bits
	recomputed           *buffer                               // the buffer into which the backward kernel recomputes y
	noteBytes            func(b *builder) int64                // bytes of a row's notes
	kernelName           string                                // name of the forward kernel; the backward kernel's has the suffix _back
	numbers              func(b *builder, rows int64) [8]int64 // integer arguments of both kernels
}

func (g *graph) maxPool(l *model.MaxPool, x *value) *value {
	return g.maxOfWindows(l, x, l.Output(x.shape))
}

// globalMax takes the maxima of tiles until one pixel is left.
func (g *graph) globalMax(x *value) *value {
	const largestTile = 15 // an index within a tile must fit into a byte
	for x.shape.H*x.shape.W > 1 {
		in := x.shape
		side := min(largestTile, max(in.H, in.W))
		out := model.Shape{C: in.C, H: (in.H + side - 1) / side, W: (in.W + side - 1) / side}
		x = g.maxOfWindows(&model.MaxPool{Kernel: side, Stride: side}, x, out)
	}
	return x
}

// maxOfWindows adds a max pooling with the output shape out. The last windows may reach beyond the input.
func (g *graph) maxOfWindows(l *model.MaxPool, x *value, out model.Shape) *value {
	in, y := x.shape, g.newValue(out)
	return g.add(&maxPoolOp{&kernelOp{
		x: x, y: y,
		// The notes are one byte for each output: the index of the maximum in its window. b.bytesPerNumber is the bytes of one activation.
		noteBytes:  func(b *builder) int64 { return b.rowBytes(y) / b.bytesPerNumber },
		kernelName: "maxpool",
		numbers: func(b *builder, rows int64) [8]int64 {
			return [8]int64{rows * b.blocks(x), int64(in.H), int64(in.W), int64(out.H), int64(out.W),
				int64(l.Kernel), int64(l.Stride), int64(l.Pad)}
		},
	}}, y, nil, x)
}

// maxPoolOp is a kernelOp whose forward can be divided by channels.
type maxPoolOp struct{ *kernelOp }

func (o *maxPoolOp) division(b *builder) division { return b.elementwise(o.x) }

func (o *maxPoolOp) forward(b *builder) {
	x, y, kernel := b.read(o.x), b.write(o.y), b.kernel(o.kernelName)
	o.notes = b.keepFor(o.y, o.noteBytes(b))
	// p is a portion of the output. The input's portions have the same channels but more pixels, and w.part selects among them.
	inputs := b.portions(o.x, b.section().partition)
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		numbers := o.numbers(b, s.rows())
		numbers[0] = s.rows() * p.blocks // the channel blocks of this portion, in place of those of whole rows
		// The notes have one byte for each value, so the portion's offset in bytes is divided by the size of a value.
		notes := r.at(w, o.notes, s) + p.offset/uintptr(b.bytesPerNumber)
		w.run(kernel, [10]uintptr{r.in(w, y, s, p), r.in(w, x, s, inputs[w.part]), notes}, numbers)
	})
}

// avgMax adds a global pooling that is the mean plus the maximum. Its notes are the position of each channel's maximum, in 4 bytes.
func (g *graph) avgMax(x *value) *value {
	return g.addKernelOp(&kernelOp{
		x: x, y: g.newValue(model.Shape{C: x.shape.C, H: 1, W: 1}),
		noteBytes:  func(b *builder) int64 { return b.blocks(x) * int64(b.lib.block) * 4 },
		kernelName: "avgmax",
		numbers:    func(b *builder, rows int64) [8]int64 { return [8]int64{rows * b.blocks(x), pixels(x)} },
	})
}

// l2 adds an L2 normalisation. Its backward pass reads the output, and a note of 8 bytes for each row.
func (g *graph) l2(x *value) *value {
	y := g.newValue(x.shape)
	y.keep, y.readByProducer = true, true
	return g.addKernelOp(&kernelOp{
		x: x, y: y,
		noteBytes:  func(*builder) int64 { return 8 },
		kernelName: "l2",
		numbers:    func(b *builder, rows int64) [8]int64 { return [8]int64{rows, b.rowBytes(x) / b.bytesPerNumber} },
	})
}

func (g *graph) addKernelOp(o *kernelOp) *value { return g.add(o, o.y, nil, o.x) }

// forward passes the same addresses to all kernels, each of which reads only those that it needs. The two zeros are the places in
// which backward passes y and x. l2Eps is the epsilon of the L2 normalisation. keepFor puts the notes on the tape, unless y is frozen.
func (o *kernelOp) forward(b *builder) {
	x, y := b.read(o.x), b.write(o.y)
	o.notes = b.keepFor(o.y, o.noteBytes(b))
	b.scratch = max(b.scratch, o.scratch)
	kernel := b.kernel(o.kernelName)
	b.step(func(r *execution, w *worker, s span) {
		w.run(kernel, [10]uintptr{
			r.at(w, y, s), r.at(w, x, s), r.at(w, o.notes, s), floats(r.net.l2Epsilon), 0, 0, w.scratch.Address, floats(o.table),
		}, o.numbers(b, s.rows()))
	})
}

// kernelOf returns the address of the kernel that has the name of the op's kernel and a suffix. Unless one kernel serves both layouts,
// it is the variant for the layout of the op's input.
func (b *builder) kernelOf(o *kernelOp, suffix string) uintptr {
	if o.anyLayout {
		return b.kernel(o.kernelName + suffix)
	}
	return b.kernelFor(o.kernelName+suffix, o.x)
}

// recomputeInto restores the output in the buffer y during the backward pass, if it was not kept. It leaves that to the op's backward
// kernel if the kernel can do it and runs next, which it does if only one op reads the output.
func (o *kernelOp) recomputeInto(b *builder, y *buffer) {
	if o.recomputesInBackward && o.y.readers == 1 {
		o.recomputed = y
		return
	}
	o.recompute(b, y)
}

// recompute runs the forward kernel again, into y. It writes no notes.
func (o *kernelOp) recompute(b *builder, y *buffer) {
	kernel := b.kernel(o.kernelName)
	b.step(func(r *execution, w *worker, s span) {
		w.run(kernel, [10]uintptr{r.at(w, y, s), r.at(w, o.x.buf, s)}, o.numbers(b, s.rows()))
	})
}

func (o *kernelOp) backward(b *builder) {
	dy, dx := b.takeGradient(o.y), b.temporary(b.rowBytes(o.x))
	kernel := b.kernelOf(o, "_back")
	var y, x *buffer // A buffer that the kernel does not read stays nil, and has the address 0.
	if o.y.readByProducer {
		y = o.y.buf
	}
	if o.readsInput {
		x = o.x.buf
	}
	b.scratch = max(b.scratch, o.scratch)
	b.step(func(r *execution, w *worker, s span) {
		w.run(kernel, [10]uintptr{
			r.at(w, dx, s), r.at(w, dy, s), r.at(w, o.notes, s), floats(r.net.l2Epsilon), r.at(w, y, s), r.at(w, x, s), w.scratch.Address, floats(o.table),
			r.at(w, o.recomputed, s),
		}, o.numbers(b, s.rows()))
	})
	b.giveGradient(o.x, dx)
}
