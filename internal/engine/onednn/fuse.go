package onednn

import (
	"slices"

	"github.com/metrixml/metrix/model"
)

// fuse merges into each channels-last convolution the ops that are the only readers of its output: a layer scale, a residual sum, and
// a ReLU or a GELU. It is only for Eval mode, since a backward pass needs the values between these ops.
func (g *graph) fuse() {
	for i := 0; i < len(g.ops); i++ {
		conv, ok := g.ops[i].op.(*convOp)
		if !ok || conv.c.base.channelsLast == 0 || conv.y.readers != 1 {
			continue
		}
		readerAt := slices.IndexFunc(g.ops, func(o node) bool { return slices.Contains(o.from, conv.y) })
		fused := g.absorb(conv, g.ops[readerAt])
		if fused == nil {
			continue
		}
		from := []*value{fused.x}
		if fused.other != nil {
			from = append(from, fused.other)
		}
		g.ops[readerAt] = node{fused, fused.y, from, g.ops[i].learned} // at the later op's position, where all inputs have been computed
		g.convs[slices.Index(g.convs, conv.c)] = fused.c
		// The loop goes on at the same index. It reaches the fused op again, which may then absorb its own reader.
		g.ops = slices.Delete(g.ops, i, i+1)
		i--
	}
}

// absorb returns a convolution that also computes the op next, or nil if the two cannot be fused. A fused convolution applies a
// folded scale first, then adds the other branch of a residual sum (convOp.other), and applies the activation last. It can absorb
// each of these once, and only in that order.
func (g *graph) absorb(conv *convOp, next node) *convOp {
	c, fused := conv.c, &convOp{x: conv.x, y: next.y, other: conv.other}
	// base is a copy of the convolution's geometry, whose flags are 0 or 1. fold is the layer that is folded into its weights, or nil.
	base, fold := c.base, c.fold
	if base.relu != 0 || base.gelu != 0 {
		return nil
	}
	switch o := next.op.(type) {
	case *reluOp:
		base.relu = 1
	case *geluOp:
		if !o.exact { // the fused GELU is the exact one
			return nil
		}
		base.gelu = 1
	case *joinOp: // the sum a + b of a residual block
		if conv.other != nil || o.a != conv.y {
			return nil
		}
		fused.other = o.b
	case *norm:
		// Of the norms, only a layer scale is absorbed. It brings along the sum and the ReLU that were fused into it.
		scalesOutput := o.scale != nil && o.x == conv.y
		hasScaleOrSum := fold != nil || conv.other != nil
		if !scalesOutput || hasScaleOrSum {
			return nil
		}
		fold = o.scale
		fused.other = o.other
		base.bias = 1
		base.relu = int64(asInt(o.relu))
	default:
		return nil
	}
	base.sum = int64(asInt(fused.other != nil))
	fused.c = g.net.layer(c.name, c.w, c.b, fold, base)
	// The fusion is given up if oneDNN would compute it with another kernel. That is tested with the primitive for one row.
	if fused.c.prepare(forward, 1) != nil || !c.lib.sameKernel(fused.c.firstPrimitive[forward], c.firstPrimitive[forward]) {
		return nil
	}
	return fused
}

// output returns the buffer that the convolution writes. For a residual sum, oneDNN adds to the buffer's content. The buffer is then
// the other branch's own, if nothing reads that afterwards, or else a copy of it.
func (o *convOp) output(b *builder) *buffer {
	if o.other == nil {
		return b.write(o.y)
	}
	other := b.read(o.other)
	if o.other != o.x && b.g.lastReader(o.other) == op(o) {
		o.y.buf = other
		return other
	}
	y, join := b.write(o.y), b.kernel("join") // without a second summand, this kernel copies
	b.stepOver(o.y, func(r *execution, w *worker, s span, p portion) {
		w.run(join, [10]uintptr{r.in(w, y, s, p), r.in(w, other, s, p)}, [8]int64{p.values * s.rows()})
	})
	return y
}

// lastReader returns the last op that has v among its inputs, or nil.
func (g *graph) lastReader(v *value) op {
	for _, o := range slices.Backward(g.ops) {
		if slices.Contains(o.from, v) {
			return o.op
		}
	}
	return nil
}

// factors returns the factor and the shift of each channel, of a batch norm with running statistics or a layer scale.
func (net *network) factors(l model.Layer) (a, b []float64) {
	scale, ok := l.(*model.Scale)
	if !ok {
		return net.runningCoefficients(l.(*model.BatchNorm))
	}
	for _, w := range net.param(scale.W) {
		a = append(a, float64(w))
	}
	return a, make([]float64, len(a))
}
