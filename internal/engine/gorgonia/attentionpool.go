package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// query is the learned query of a model.AttentionPool, after its projection.
type query struct {
	channels, heads, area int
	vector                []float64 // a value for each channel
}

// project sets the query to the matrix weight times the vector latent, plus the bias.
func (q query) project(latent, weight, bias []float32) {
	for i := range q.vector {
		q.vector[i] = float64(bias[i])
		for j, v := range latent {
			q.vector[i] += float64(weight[i*q.channels+j]) * float64(v)
		}
	}
}

// weights returns one head's attention weight for each pixel, given the head's keys as channels x area.
func (q query) weights(head int, keys []float32) []float64 {
	size := q.channels / q.heads // channels of a head
	// p first has the scaled products of query and keys, which the next two loops turn into their softmax.
	p := make([]float64, q.area)
	largest, sum := math.Inf(-1), 0.0
	for t := range p {
		for c := range size {
			p[t] += q.vector[head*size+c] * float64(keys[c*q.area+t])
		}
		p[t] /= math.Sqrt(float64(size))
		largest = max(largest, p[t])
	}
	for t, v := range p {
		p[t] = math.Exp(v - largest)
		sum += p[t]
	}
	for t := range p {
		p[t] /= sum
	}
	return p
}

// scoreGradient returns the gradient with respect to the products of query and keys, for each pixel. Its arguments belong to one head of one
// row: the attention weights, the values as channels x area, and the gradient with respect to the output.
func (q query) scoreGradient(weights []float64, values, dy []float32) []float64 {
	size := q.channels / q.heads
	// ds first has the gradient with respect to the weights. The second loop takes it back through the softmax and the scaling.
	ds, dot := make([]float64, q.area), 0.0
	for t := range ds {
		for c := range size {
			ds[t] += float64(dy[c]) * float64(values[c*q.area+t])
		}
		dot += weights[t] * ds[t]
	}
	for t := range ds {
		ds[t] = weights[t] * (ds[t] - dot) / math.Sqrt(float64(size))
	}
	return ds
}

// attentionPool lets one learned query attend to all pixels. A row of x has c channels of keys, and then c channels of values.
// The query is the matrix l.Q times the learned vector l.Latent, plus the bias l.B.
func (p assembler) attentionPool(l *model.AttentionPool, x *gg.Node, in model.Shape) (*gg.Node, error) {
	out := l.Output(in)
	c, area := out.C, in.H*in.W
	size := c / l.Heads // channels of a head
	q := query{c, l.Heads, area, make([]float64, c)}
	// eachHead calls do for every head of every row, with the head's keys and values. at is its offset in the output, and from is the
	// offset of its keys in x.
	eachHead := func(x []float32, do func(head, at int, keys, values []float32, from int)) {
		parallel.For(p.net.threads, p.n*l.Heads, func(_, i int) {
			row, head := i/l.Heads, i%l.Heads
			from := (row*2*c + head*size) * area
			do(head, i*size, x[from:][:size*area], x[from+c*area:][:size*area], from)
		})
	}
	forward := func(y, x []float32) {
		q.project(p.net.param(l.Latent), p.net.param(l.Q), p.net.param(l.B))
		eachHead(x, func(head, at int, keys, values []float32, _ int) {
			weights := q.weights(head, keys)
			for i := range size {
				var sum float64
				for t, w := range weights {
					sum += w * float64(values[i*area+t])
				}
				y[at+i] = float32(sum)
			}
		})
	}
	// backward uses the query that forward has projected, and computes the attention weights again.
	backward := func(dx, x, dy []float32) {
		// dq is the gradient with respect to each row's query. The gradients of the parameters follow from it.
		dq := make([]float32, p.n*c)
		eachHead(x, func(head, at int, keys, values []float32, _ int) {
			ds := q.scoreGradient(q.weights(head, keys), values, dy[at:][:size])
			for i := range size {
				var sum float64
				for t, d := range ds {
					sum += d * float64(keys[i*area+t])
				}
				dq[at+i] = float32(sum)
			}
		})
		p.addQueryGradients(l, dq, c)
		// The keys and the values are left, whose gradients are needed only if x needs one.
		if dx == nil {
			return
		}
		eachHead(x, func(head, at int, keys, values []float32, from int) {
			weights, dy := q.weights(head, keys), dy[at:][:size]
			for t, ds := range q.scoreGradient(weights, values, dy) {
				for i := range size {
					dx[from+i*area+t] = float32(ds * q.vector[head*size+i])      // the key
					dx[from+(c+i)*area+t] = float32(weights[t] * float64(dy[i])) // the value
				}
			}
		})
	}
	return p.unary(l.Name, x, out, forward, backward, l.Latent, l.Q, l.B)
}

// addQueryGradients adds the gradients of the parameters that make the query. dq is the gradient with respect to the query of each
// row, which has c channels.
func (p assembler) addQueryGradients(l *model.AttentionPool, dq []float32, c int) {
	latent, weight := p.net.param(l.Latent), p.net.param(l.Q) // [c] and [c, c]
	sums := make([]float64, c)                                // dq, summed over the rows
	for i, d := range dq {
		sums[i%c] += float64(d)
	}
	// Element i of the matrix is in row i/c, a channel of the query, and in column i%c, a channel of latent.
	p.addGradient(l.Latent, func(dst []float32) {
		for i := range weight {
			dst[i%c] += float32(sums[i/c] * float64(weight[i]))
		}
	})
	p.addGradient(l.Q, func(dst []float32) {
		for i := range dst {
			dst[i] += float32(sums[i/c] * float64(latent[i%c]))
		}
	})
	p.addGradient(l.B, func(dst []float32) {
		for i, sum := range sums {
			dst[i] += float32(sum)
		}
	})
}
