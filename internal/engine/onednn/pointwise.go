package onednn

import "github.com/metrixml/metrix/model"

// The bounds of the number of output channels in one task of the kernel pointwise_weights: at most as many as stay in the
// cache, and at least enough to pay for reading all of the input again.
const mostOutputs, fewestOutputs = 192, 32

// suitsPointwise says whether the kernels of shim/pointwise.h compute a convolution. The answer does not depend on the number of rows.
func (l *library) suitsPointwise(g geometry) bool {
	return l.pointwise && g.bf16 == 0 && g.plainInput == 0 && g.in%16 == 0 && g.out%16 == 0 && g.isProduct()
}

// kernelByOutputs names the kernel with which the workers split the weight gradient by output channels, instead of by
// pieces of rows. The pieces then need no gradient buffers of their own. It returns "" if there is no such kernel.
func (o *convOp) kernelByOutputs(b *builder, rowPieces []span) string {
	switch {
	case o.c.base.out < pieces*fewestOutputs: // too few channels for as many workers as there would be pieces
		return ""
	case o.c.base.pointwise != 0:
		return "pointwise_weights"
	case o.weightsByVectors(b, rowPieces):
		return "vectors_weights"
	}
	return ""
}

// outputsOfTask is the most output channels of a task of weightsByOutputs.
func (o *convOp) outputsOfTask(b *builder) int {
	return min(max(int(o.c.base.out)/b.workers, fewestOutputs), mostOutputs)
}

// weightsByOutputs emits the weight gradient in a section. The number of workers decides which task computes a channel, but not its bits.
func (o *convOp) weightsByOutputs(b *builder, name string, section int, x, g *buffer, rowPieces int) {
	c, block, kernel := o.c, b.lib.block, b.kernel(name)
	outputs := o.outputsOfTask(b)
	if c.base.pointwise != 0 {
		b.scratch = max(b.scratch, b.lib.scratchOf("pointwise", [8]int64{c.base.in, int64(outputs)}))
	}
	for _, s := range spans(int(c.base.out)/block, outputs/block) {
		numbers := [8]int64{int64(b.n), int64(rowPieces), pixels(o.x), c.base.in, c.base.out, int64(s.lo * block), int64(s.hi * block)}
		b.later(section, func(r *execution, w *worker) {
			var db uintptr
			if c.b != model.None {
				db = floats(r.net.grad(c.b))
			}
			w.run(kernel, [10]uintptr{r.at(w, x, span{}), r.at(w, g, span{}), floats(r.net.grad(c.w)), db, w.scratch.Address}, numbers)
		})
	}
}
