package onednn

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// This file has the layers of transformers. A token counts as a pixel, so pixels(x) is the number of tokens of a row. The notes of an
// op are what its forward kernel saves for its backward kernel. A method division says how threads can share a single row in Eval
// mode (parts.go); the zero division leaves rows whole.
//
// A method of graph adds a layer: g.value and g.like make its output, and g.add takes the op, its output, its parameters and its inputs.
// An op's methods forward and backward only emit closures. b.step emits one for each span s of rows, and b.stepOver one that may get
// just a portion p of a row. b.after runs once, when the current section is done. r.at is the address of a buffer's rows for a span,
// r.in that of a portion, and floats that of a slice. w.run calls a C kernel with addresses and integers; see the shim for their order.

// noNotes is kernelOp.noteBytes for an op that saves no notes.
func noNotes(*builder) int64 { return 0 }

// geluOp is a kernelOp whose forward pass can be divided or fused.
type geluOp struct {
	*kernelOp
	exact bool // the exact GELU, not an approximation
}

func (o *geluOp) division(b *builder) division { return b.elementwise(o.y) }

// forward takes the two coefficients from o.numbers, and replaces the number of values by that of the portion.
func (o *geluOp) forward(b *builder) {
	x, y, kernel, numbers := b.read(o.x), b.write(o.y), b.kernel(o.kernelName), o.numbers(b, 1)
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		w.run(kernel, [10]uintptr{r.in(w, y, s, p), r.in(w, x, s, p)}, [8]int64{p.values * s.rows(), numbers[1], numbers[2]})
	})
}

// gelu adds a GELU. Its output is not kept: the backward pass recomputes it.
func (g *graph) gelu(l *model.GELU, x *value) *value {
	// A kernel's numbers are integers, so the coefficients of the approximation are passed as their bits. Slope is 0 for the exact GELU.
	slope, cube := int64(math.Float32bits(float32(l.Slope))), int64(math.Float32bits(float32(l.Cube)))
	// The first number is the count of values: b.bytesPerNumber is the bytes of one.
	o := &kernelOp{
		x: x, y: g.like(x), readsInput: true, anyLayout: true,
		recomputesInBackward: l.Slope == 0, // the backward kernel would round the approximation differently
		kernelName:           "gelu",
		numbers: func(b *builder, rows int64) [8]int64 {
			return [8]int64{rows * b.rowBytes(x) / b.bytesPerNumber, slope, cube}
		},
	}
	x.keep, o.y.recomputer = true, o // The input stays on the tape, and the op recomputes its output from it.
	return g.add(&geluOp{o, l.Slope == 0}, o.y, nil, x)
}

// attentionOp is a kernelOp whose forward pass can be divided by heads.
type attentionOp struct {
	*kernelOp
	heads int64
}

func (o *attentionOp) division(b *builder) division {
	width := int64(o.y.shape.C)
	headWidth := width / o.heads
	if headWidth%int64(b.lib.block) != 0 { // Two heads would share a channel block.
		return division{}
	}
	// Each pair of tokens costs two products for each channel: one for its score, and one for the weighted sum of the values.
	products := 2 * width * pixels(o.y) * pixels(o.y)
	// Each part gets some of the heads.
	return division{partition: partition{byHeads, o.heads}, worthASection: products >= leastProducts}
}

func (o *attentionOp) forward(b *builder) {
	x, y, kernel, parts := b.read(o.x), b.write(o.y), b.kernelOf(o.kernelOp, ""), b.section().parts // "" selects the forward kernel.
	b.scratch = max(b.scratch, o.scratch)                                                           // Each worker's scratch memory must suffice for every op.
	b.step(func(r *execution, w *worker, s span) {
		numbers := o.numbers(b, s.rows())
		// The numbers 5 and 6 are the range of heads that this part computes.
		numbers[5], numbers[6] = partition{byHeads, o.heads}.bounds(w.part, parts)
		w.run(kernel, [10]uintptr{0: r.at(w, y, s), 1: r.at(w, x, s), 6: w.scratch.Address}, numbers)
	})
}

// attention adds a self-attention, which keeps its input and its output, but not the attention weights. If the next layer takes only
// the class token, only that token's query is computed.
func (g *graph) attention(l *model.Attention, next model.Layer, x *value) *value {
	out, queries := l.Output(x.shape), pixels(x)
	if pool, ok := next.(*model.PoolTokens); ok && !pool.Mean {
		queries = 1
	}
	// The numbers 5 and 6 are left to forward. Number 7 is 1 if the products are in bfloat16.
	numbers := func(rows int64) [8]int64 {
		return [8]int64{rows, int64(out.C), pixels(x), int64(l.Heads), queries, 7: g.paired()}
	}
	o := &kernelOp{
		x: x, y: g.newValue(out), readsInput: true,
		kernelName: "attention",
		numbers:    func(_ *builder, rows int64) [8]int64 { return numbers(rows) },
	}
	o.scratch = g.net.lib.scratchOf("attention", numbers(1))
	o.y.channelsLast = x.channelsLast
	x.keep = true
	return g.add(&attentionOp{o, int64(l.Heads)}, o.y, nil, x)
}

// rotary adds a rotary position embedding, which rotates queries and keys by a table of cosines and sines.
func (g *graph) rotary(l *model.Rotary, x *value) *value {
	// The input has queries, keys and values side by side, which explains the 3. block is the number of channels in a block.
	block, headWidth := g.net.lib.block, x.shape.C/3/l.Heads
	angles := l.Angles(int(pixels(x)), headWidth) // There is a list of angles for each patch; the first Skip tokens are not rotated.
	// The table has all cosines and then all sines, each as [block of angles][token][angle]. firstSine is the index of the first sine.
	paddedAngles := (headWidth/2 + block - 1) / block * block // a token has one angle for two channels, padded to whole blocks
	firstSine := paddedAngles * len(angles)
	table := make([]float32, 2*firstSine)
	for token, ofToken := range angles {
		for k, angle := range ofToken {
			at := (k/block*len(angles)+token)*block + k%block
			table[at], table[firstSine+at] = float32(math.Cos(angle)), float32(math.Sin(angle))
		}
	}
	return g.addKernelOp(&kernelOp{
		x: x, y: g.newValue(x.shape), noteBytes: noNotes, table: table,
		kernelName: "rotary",
		numbers: func(_ *builder, rows int64) [8]int64 {
			return [8]int64{rows, int64(x.shape.C), pixels(x), int64(l.Heads), int64(l.Skip)}
		},
	})
}

// poolTokens adds the pooling of a row's tokens into one vector. It takes the class token (Class), the mean of the tokens after
// the first Skip (Mean), or both.
func (g *graph) poolTokens(l *model.PoolTokens, x *value) *value {
	return g.addKernelOp(&kernelOp{
		x: x, y: g.newValue(l.Output(x.shape)), noteBytes: noNotes,
		kernelName: "pool_tokens",
		numbers: func(_ *builder, rows int64) [8]int64 {
			return [8]int64{rows, int64(x.shape.C), pixels(x), int64(l.Skip), int64(asInt(l.Class)), int64(asInt(l.Mean))}
		},
	})
}

// tokensOp puts the class token and the registers before an image's patch tokens, and adds position embeddings. All its parameters
// are merged into one table.
type tokensOp struct {
	l     *model.Tokens
	x, y  *value
	table []float32 // [channel block][token][channel]; the backward pass reuses it for gradients
}

// tokens adds a tokensOp.
func (g *graph) tokens(l *model.Tokens, x *value) *value {
	o := &tokensOp{l: l, x: x, y: g.newValue(l.Output(x.shape))}
	return g.add(o, o.y, []model.Ref{l.Class, l.Register, l.Position}, x)
}

// eachLearnedValue calls do for every learned value, together with its entry in the table. block is the number of channels in a block,
// and view returns either the weights or the gradients of a parameter.
func (o *tokensOp) eachLearnedValue(block int, view func(model.Ref) []float32, do func(learned, table *float32)) {
	// skip counts the tokens before the patches: class tokens, and then registers. Registers have no position embedding.
	channels, tokens, skip := o.l.Channels, o.y.shape.H, o.l.Before()
	classTokens := skip - o.l.Registers
	// visit pairs the vectors [from, to) of a parameter with the table's tokens, from the given token on.
	visit := func(ref model.Ref, from, to, token int) {
		if ref == model.None {
			return
		}
		for t := range to - from {
			vector := view(ref)[(from+t)*channels:][:channels]
			for lo := 0; lo < channels; lo += block {
				table := o.table[lo*tokens+(token+t)*block:]
				for c := range min(block, channels-lo) {
					do(&vector[lo+c], &table[c])
				}
			}
		}
	}
	visit(o.l.Class, 0, classTokens, 0)
	visit(o.l.Register, 0, o.l.Registers, classTokens)
	visit(o.l.Position, 0, classTokens, 0)
	visit(o.l.Position, classTokens, classTokens+int(pixels(o.x)), skip)
}

// numbers returns the integers of the kernels tokens and tokens_back: rows, channel blocks, patches, and tokens before the patches.
func (o *tokensOp) numbers(b *builder, rows int64) [8]int64 {
	return [8]int64{rows, b.blocks(o.x), pixels(o.x), int64(o.l.Before())}
}

// forward sums the parameters into the table. The kernel copies the patches behind the other tokens, and adds the table to each row.
func (o *tokensOp) forward(b *builder) {
	block := b.lib.block
	o.table = make([]float32, b.blocks(o.y)*int64(block)*pixels(o.y))
	reusable, version := false, uint64(0) // whether the table can serve again, and the version of the weights in it
	// The table is filled at the end of the current section, and read in the next. Eval mode fills it again only for new weights.
	b.after(func(r *execution) {
		if reusable && version == *r.net.mem.Version {
			return
		}
		reusable = b.g.mode == engine.Eval // a backward pass writes over the table
		version = *r.net.mem.Version
		clear(o.table)
		o.eachLearnedValue(block, r.net.param, func(learned, table *float32) { *table += *learned })
	})
	b.newSection()
	x, y, add := b.read(o.x), b.write(o.y), b.kernel("tokens")
	b.step(func(r *execution, w *worker, s span) {
		w.run(add, [10]uintptr{r.at(w, y, s), r.at(w, x, s), floats(o.table)}, o.numbers(b, s.rows()))
	})
}

// backward passes the patches' gradient on to x. It sums the gradient over the rows into the table, and from there into the parameters.
func (o *tokensOp) backward(b *builder) {
	dy, sumKernel := b.takeGradient(o.y), b.kernel("tokens_sum")
	if !o.x.frozen {
		dx, backKernel := b.temporary(b.rowBytes(o.x)), b.kernel("tokens_back")
		b.step(func(r *execution, w *worker, s span) {
			w.run(backKernel, [10]uintptr{r.at(w, dx, s), r.at(w, dy, s)}, o.numbers(b, s.rows()))
		})
		b.giveGradient(o.x, dx)
	}
	// The gradient of the table sums over all rows, so its tasks run in the next section. Until then, dy must stay allocated
	// (Use) and must not be overwritten (pinned). Each task sums one channel block, and span{} addresses all rows, of which there are b.n.
	nextSection, rows := b.now()+1, int64(b.n)
	dy.Use(nextSection)
	dy.pinned = max(dy.pinned, nextSection)
	for channelBlock := range b.blocks(o.y) {
		b.later(nextSection, func(r *execution, w *worker) {
			w.run(sumKernel, [10]uintptr{floats(o.table), r.at(w, dy, span{})},
				[8]int64{rows, b.blocks(o.y), pixels(o.y), channelBlock, channelBlock + 1})
		})
	}
	// When those tasks are done, the table is added to the parameters' gradients, and report tells the caller that these are complete.
	b.futureAfters[nextSection] = append(b.futureAfters[nextSection], func(r *execution) {
		o.eachLearnedValue(b.lib.block, r.net.grad, func(learned, table *float32) { *learned += *table })
		r.report(o.l.Class, o.l.Register, o.l.Position)
	})
}

// layerNormNoteBytes is the size of a layer norm's notes for one pixel: two float32, for its mean and its inverse deviation.
const layerNormNoteBytes = 2 * 4

// layerNormOp normalises the channels of each pixel. Means and deviations are kept, its output is not.
type layerNormOp struct {
	l      *model.LayerNorm
	x, y   *value
	notes  *buffer   // set by forward, for backward
	eps    []float32 // one value that is added to the variances; a slice, since the kernel takes its address
	dw, db []float32 // each row's gradients of scale and shift, padded to whole blocks

	ones, zeros []float32 // scale and shift of a plain norm, which has no parameters
}

// layerNorm adds a layerNormOp. Its input is kept, and the backward pass recomputes its output.
func (g *graph) layerNorm(l *model.LayerNorm, x *value) *value {
	o := &layerNormOp{l: l, x: x, y: g.like(x), eps: []float32{float32(l.Eps)}}
	if l.Plain {
		o.ones = slices.Repeat([]float32{1}, l.Channels)
		o.zeros = make([]float32, l.Channels)
	}
	o.y.recomputer = o
	x.keep = true
	return g.add(o, o.y, []model.Ref{l.W, l.B}, x)
}

// scaleShift returns the layer's weights and biases, or ones and zeros for a plain norm.
func (o *layerNormOp) scaleShift(net *network) (scale, shift []float32) {
	if o.l.Plain {
		return o.ones, o.zeros
	}
	return net.param(o.l.W), net.param(o.l.B)
}

// numbers returns the integers of the backward kernel: rows, channels and pixels.
func (o *layerNormOp) numbers(s span) [8]int64 {
	return [8]int64{s.rows(), int64(o.x.shape.C), pixels(o.x)}
}

// division divides a row only with channels last, where a portion has all channels of its pixels.
func (o *layerNormOp) division(b *builder) division {
	if !o.y.channelsLast {
		return division{}
	}
	return b.elementwise(o.y)
}

func (o *layerNormOp) forward(b *builder) {
	b.read(o.x) // This keeps the input's buffer alive in this section; recomputeInto uses it as o.x.buf.
	y := b.write(o.y)
	o.notes = b.keepFor(o.y, layerNormNoteBytes*pixels(o.x)) // The notes stay on the tape, unless y needs no gradient.
	o.recomputeInto(b, y)
}

// recomputeInto emits the step that writes the output to y. The forward pass uses it, too.
func (o *layerNormOp) recomputeInto(b *builder, y *buffer) {
	normalise := b.kernelFor("layernorm", o.x)
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		// p.pixel is the portion's first pixel, and p.area its number of pixels.
		notes := r.at(w, o.notes, s) + uintptr(layerNormNoteBytes*p.pixel)
		scale, shift := o.scaleShift(r.net)
		w.run(normalise, [10]uintptr{
			r.in(w, y, s, p), r.in(w, o.x.buf, s, p), floats(scale), floats(shift), notes, floats(o.eps),
		}, [8]int64{s.rows(), int64(o.x.shape.C), p.area})
	})
}

// backward also adds, in the same pass, the gradient that has reached x through a residual connection.
func (o *layerNormOp) backward(b *builder) {
	dy, back := b.takeGradient(o.y), b.kernelFor("layernorm_back", o.x)
	var residual *buffer // stays nil unless exactly one gradient has reached x so far
	if len(o.x.gradient) == 1 {
		residual = b.takeGradient(o.x)
	}
	dx := b.gradientTarget(dy, nil) // It is dy's own buffer if that may be overwritten.
	paddedChannels := int(b.blocks(o.x)) * b.lib.block
	// Each of the b.n rows has its own gradients of scale and shift. addRows sums them in a fixed order, whatever the threads.
	o.dw, o.db = make([]float32, b.n*paddedChannels), make([]float32, b.n*paddedChannels)
	b.step(func(r *execution, w *worker, s span) {
		from := s.lo * paddedChannels
		scale, _ := o.scaleShift(r.net)
		w.run(back, [10]uintptr{
			r.at(w, dx, s), r.at(w, dy, s), r.at(w, residual, s), r.at(w, o.x.buf, s), floats(scale), r.at(w, o.notes, s),
			floats(o.dw[from:]), floats(o.db[from:]),
		}, o.numbers(s))
	})
	if !o.l.Plain {
		b.after(func(r *execution) {
			addRows(r.net.grad(o.l.W), o.dw, paddedChannels)
			addRows(r.net.grad(o.l.B), o.db, paddedChannels)
			r.report(o.l.W, o.l.B)
		})
	}
	b.giveGradient(o.x, dx)
}

// addRows adds the sum of rows to dst. stride is the distance from row to row.
func addRows(dst, rows []float32, stride int) {
	for c := range dst {
		var sum float64
		for i := c; i < len(rows); i += stride {
			sum += float64(rows[i])
		}
		dst[c] += float32(sum)
	}
}
