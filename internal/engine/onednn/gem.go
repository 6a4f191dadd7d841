package onednn

import "github.com/metrixml/metrix/model"

// gemOp is the generalised mean of each channel. It keeps its input, and the means of the powers.
type gemOp struct {
	l     *model.GeM
	x, y  *value
	means *buffer
	// the lower bound to which inputs are clamped, as a slice so that kernels can take its address
	eps       []float32
	dExponent []float32 // each row's gradient with respect to the exponent
}

func (g *graph) gem(l *model.GeM, x *value) *value {
	o := &gemOp{l: l, x: x, y: g.newValue(l.Output(x.shape)), eps: []float32{model.GeMEps}}
	x.keep = true
	return g.add(o, o.y, []model.Ref{l.P}, x)
}

func (o *gemOp) numbers(s span) [8]int64 { return [8]int64{s.rows(), int64(o.x.shape.C), pixels(o.x)} }

func (o *gemOp) forward(b *builder) {
	x, y, gem := b.read(o.x), b.write(o.y), b.kernel("gem")
	o.means = b.keepFor(o.y, 4*b.blocks(o.x)*int64(b.lib.block))
	b.step(func(r *execution, w *worker, s span) {
		w.run(gem, [10]uintptr{
			r.at(w, y, s), r.at(w, x, s), r.at(w, o.means, s), floats(r.net.param(o.l.P)), floats(o.eps),
		}, o.numbers(s))
	})
}

func (o *gemOp) backward(b *builder) {
	dy, dx, back := b.takeGradient(o.y), b.temporary(b.rowBytes(o.x)), b.kernel("gem_back")
	o.dExponent = make([]float32, b.n)
	b.step(func(r *execution, w *worker, s span) {
		w.run(back, [10]uintptr{
			r.at(w, dx, s), r.at(w, dy, s), r.at(w, o.x.buf, s), floats(r.net.param(o.l.P)), floats(o.eps), r.at(w, o.means, s),
			floats(o.dExponent[s.lo:]),
		}, o.numbers(s))
	})
	b.after(func(r *execution) {
		addRows(r.net.grad(o.l.P), o.dExponent, 1)
		r.report(o.l.P)
	})
	b.giveGradient(o.x, dx)
}
