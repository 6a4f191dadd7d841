package onednn

import "github.com/metrixml/metrix/model"

// depthwiseOp convolves each channel by itself. A tap is one weight of a channel's window. The kernels
// (shim/depthwise_typed.h) take the weights as a table in the layout [channel block][bias, then the taps][channel of the block].
type depthwiseOp struct {
	l                              *model.Depthwise
	x, y                           *value
	table, flippedTable, tableGrad []float32 // tables of the weights, of the flipped weights for the backward pass, and of the weight gradient
}

// depthwise adds a depthwise convolution of x to the graph.
func (g *graph) depthwise(l *model.Depthwise, x *value) *value {
	o := &depthwiseOp{l: l, x: x, y: g.newValue(x.shape)}
	block := g.net.lib.block
	paddedChannels := (l.Channels + block - 1) / block * block
	size := paddedChannels * (1 + l.Kernel*l.Kernel)
	o.table, o.flippedTable, o.tableGrad = make([]float32, size), make([]float32, size), make([]float32, size)
	// The tables are filled before each forward pass. The flipped one has the taps in reverse order, and no bias.
	g.weightPreparations = append(g.weightPreparations, func(net *network) {
		taps, bias := net.param(l.W), net.param(l.B)
		n := l.Kernel * l.Kernel
		for c := range l.Channels {
			o.table[o.at(block, c, 0)] = bias[c]
			for i, w := range taps[c*n:][:n] {
				o.table[o.at(block, c, 1+i)] = w
				o.flippedTable[o.at(block, c, n-i)] = w
			}
		}
	})
	// The weight gradient reads x, which is therefore kept unless it can be computed again.
	if x.recomputer == nil {
		x.keep = true
	}
	return g.add(o, o.y, []model.Ref{l.W, l.B}, x)
}

// at returns an index in a table: of channel c's bias for i = 0, and of its tap i-1 otherwise.
func (o *depthwiseOp) at(block, c, i int) int {
	return (c/block*(1+o.l.Kernel*o.l.Kernel)+i)*block + c%block
}

// numbers returns the integer arguments of the kernels. block is the index of the channel block whose weight gradient is computed.
func (o *depthwiseOp) numbers(b *builder, rows, block int64) [8]int64 {
	return [8]int64{rows, b.blocks(o.x), int64(o.x.shape.H), int64(o.x.shape.W), int64(o.l.Kernel), block}
}

// convolve emits the convolution of from with the taps of a table, into to.
func (o *depthwiseOp) convolve(b *builder, to, from *buffer, table []float32) {
	// The kernel needs scratch memory for one channel block of a padded map, in single precision.
	frame := int64(o.x.shape.H+o.l.Kernel) * int64(o.x.shape.W+o.l.Kernel) * int64(b.lib.block) * 4
	b.scratch = max(b.scratch, frame)
	kernel := b.kernel("depthwise")
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		numbers := o.numbers(b, s.rows(), 0)
		numbers[1] = p.blocks // only the channel blocks of this portion of the row
		taps := table[o.at(b.lib.block, int(p.channel), 0):]
		w.run(kernel, [10]uintptr{r.in(w, to, s, p), r.in(w, from, s, p), floats(taps), w.scratch.Address}, numbers)
	})
}

// division says how threads can share one row. A part reads only its own channels, so it needs no barrier before it.
func (o *depthwiseOp) division(b *builder) division {
	products := o.y.shape.Size() * o.l.Kernel * o.l.Kernel
	return division{partition: partitionOf(o.y), needsNoBarrier: true, worthASection: products >= leastProducts}
}

func (o *depthwiseOp) forward(b *builder) {
	x := b.read(o.x)
	o.convolve(b, b.write(o.y), x, o.table)
}

// backward emits the gradient of the input, which is a convolution with the flipped taps, and then that of the weights.
func (o *depthwiseOp) backward(b *builder) {
	dy := b.takeGradient(o.y)
	if !o.x.frozen {
		dx := b.temporary(b.rowBytes(o.x))
		o.convolve(b, dx, dy, o.flippedTable)
		b.giveGradient(o.x, dx)
	}
	if !b.g.net.model.Trains(o.l.W, o.l.B) {
		return
	}
	// The weight gradient sums over all rows, so its tasks, one for each channel block, run in the next section. Until then dy and x
	// must stay alive, and dy is pinned so that no other gradient overwrites it.
	next, kernel, x := b.now()+1, b.kernel("depthwise_weights"), b.forwardValue(o.x)
	dy.Use(next)
	dy.pinned = max(dy.pinned, next)
	x.Use(next)
	for i := range b.blocks(o.x) {
		b.later(next, func(r *execution, w *worker) {
			w.run(kernel, [10]uintptr{floats(o.tableGrad), r.at(w, dy, span{}), r.at(w, x, span{}), w.scratch.Address}, o.numbers(b, int64(b.n), i))
		})
	}
	// Once that section has ended, the table of gradients is added to the parameters' gradients.
	b.futureAfters[next] = append(b.futureAfters[next], func(r *execution) {
		dw, db, n := r.net.grad(o.l.W), r.net.grad(o.l.B), o.l.Kernel*o.l.Kernel
		for c := range db {
			db[c] += o.tableGrad[o.at(b.lib.block, c, 0)]
			for i := range n {
				dw[c*n+i] += o.tableGrad[o.at(b.lib.block, c, 1+i)]
			}
		}
		r.report(o.l.W, o.l.B)
	})
}
