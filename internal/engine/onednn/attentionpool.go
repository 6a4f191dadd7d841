package onednn

import "github.com/metrixml/metrix/model"

// attentionPoolOp lets one learned query attend to all tokens.
type attentionPoolOp struct {
	l       *model.AttentionPool
	x, y    *value
	scratch int64
	query   []float32
	dQuery  []float32 // each row's gradient with respect to the query
}

func (g *graph) attentionPool(l *model.AttentionPool, x *value) *value {
	out := l.Output(x.shape)
	o := &attentionPoolOp{l: l, x: x, y: g.newValue(out), query: make([]float32, out.C)}
	o.scratch = g.net.lib.scratchOf("attention", o.numbers(1))
	// The query is the same for all rows: the learned latent vector times the weight Q, plus the bias.
	g.weightPreparations = append(g.weightPreparations, func(net *network) {
		latent, weight := net.param(l.Latent), net.param(l.Q)
		copy(o.query, net.param(l.B))
		for i := range o.query {
			o.query[i] += dot(weight[i*out.C:], latent)
		}
	})
	x.keep = true
	return g.add(o, o.y, []model.Ref{l.Latent, l.Q, l.B}, x)
}

func dot(a, b []float32) float32 {
	var sum float64
	for i, v := range b {
		sum += float64(v) * float64(a[i])
	}
	return float32(sum)
}

// numbers returns the integer arguments of the kernels: rows, output channels, tokens and heads.
func (o *attentionPoolOp) numbers(rows int64) [8]int64 {
	return [8]int64{rows, int64(o.y.shape.C), pixels(o.x), int64(o.l.Heads)}
}

func (o *attentionPoolOp) forward(b *builder) {
	x, y, pool := b.read(o.x), b.write(o.y), b.kernel("attention_pool")
	b.scratch = max(b.scratch, o.scratch)
	b.step(func(r *execution, w *worker, s span) {
		w.run(pool, [10]uintptr{r.at(w, y, s), r.at(w, x, s), 6: w.scratch.Address, 7: floats(o.query)}, o.numbers(s.rows()))
	})
}

func (o *attentionPoolOp) backward(b *builder) {
	dy, dx, back := b.takeGradient(o.y), b.temporary(b.rowBytes(o.x)), b.kernel("attention_pool_back")
	b.scratch = max(b.scratch, o.scratch)
	c := o.y.shape.C
	o.dQuery = make([]float32, b.n*c)
	b.step(func(r *execution, w *worker, s span) {
		w.run(back, [10]uintptr{
			r.at(w, dx, s), r.at(w, dy, s), 5: r.at(w, o.x.buf, s), 6: w.scratch.Address, 7: floats(o.query), 8: floats(o.dQuery[s.lo*c:]),
		}, o.numbers(s.rows()))
	})
	// The kernel has left each row's gradient of the query. Their sum is propagated through query = Q latent + B.
	b.after(func(r *execution) {
		sum := make([]float32, c)
		addRows(sum, o.dQuery, c)
		latent, weight := r.net.param(o.l.Latent), r.net.param(o.l.Q)
		dLatent, dWeight, dBias := r.net.grad(o.l.Latent), r.net.grad(o.l.Q), r.net.grad(o.l.B)
		for i, d := range sum {
			dBias[i] += d
			for j := range latent {
				dWeight[i*c+j] += d * latent[j]
				dLatent[j] += d * weight[i*c+j]
			}
		}
		r.report(o.l.Latent, o.l.Q, o.l.B)
	})
	b.giveGradient(o.x, dx)
}
