package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// Attention pooling turns the pixels, or tokens, of a row into one vector. Each head has its own range of the channels, and computes
//
//	weights = softmax over the pixels t of (query . key[t]) / sqrt(channels of a head)
//	y       = sum over t of weights[t] value[t]
//
// The query is learned, and is the same for all rows. Earlier layers have computed the keys and the values.

// query is the learned query of a model.AttentionPool, after its projection, with the sizes of the layer.
type query struct {
	channels, heads, area int       // area is the number of pixels of a row
	vector                []float64 // a value for each channel
}

// project sets the query to the matrix weight times the vector latent, plus the bias. It writes into q.vector, which all copies
// of q share.
func (q query) project(latent, weight, bias []float32) {
	for i := range q.vector {
		q.vector[i] = float64(bias[i])
		for j, v := range latent {
			q.vector[i] += float64(weight[i*q.channels+j]) * float64(v)
		}
	}
}

// attentionWeights returns one head's attention weight for each pixel, given the head's keys as channels x area.
func (q query) attentionWeights(head int, keys []float32) []float64 {
	headChannels := q.channels / q.heads // channels of a head
	// p first has the scaled products of query and keys, which the next two loops turn into their softmax. Subtracting the
	// largest keeps Exp from overflowing.
	p := make([]float64, q.area)
	largest, sum := math.Inf(-1), 0.0
	for t := range p {
		for c := range headChannels {
			p[t] += q.vector[head*headChannels+c] * float64(keys[c*q.area+t])
		}
		p[t] /= math.Sqrt(float64(headChannels))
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
	headChannels := q.channels / q.heads
	// ds first has the gradient with respect to the weights. The second loop takes it back through the softmax and the scaling.
	ds, weightedSum := make([]float64, q.area), 0.0
	for t := range ds {
		for c := range headChannels {
			ds[t] += float64(dy[c]) * float64(values[c*q.area+t])
		}
		weightedSum += weights[t] * ds[t]
	}
	for t := range ds {
		ds[t] = weights[t] * (ds[t] - weightedSum) / math.Sqrt(float64(headChannels))
	}
	return ds
}

// attentionPool adds the layer to the graph, for p.n rows. A row of x has c channels of keys, and then c channels of values.
// The query is the matrix l.Q times the learned vector l.Latent, plus the bias l.B. p.net.param returns a parameter's values.
func (p assembler) attentionPool(l *model.AttentionPool, x *gg.Node, in model.Shape) (*gg.Node, error) {
	out := l.Output(in)
	c, area := out.C, in.H*in.W
	headChannels := c / l.Heads
	q := query{c, l.Heads, area, make([]float64, c)}
	// eachHead calls do for every head of every row, with the head's keys and values. outAt is its offset in the output, and
	// keysAt is the offset of its keys in x. The calls run in parallel, so each may write only its own head's part.
	eachHead := func(x []float32, do func(head, outAt int, keys, values []float32, keysAt int)) {
		parallel.For(p.net.threads, p.n*l.Heads, func(_, i int) {
			row, head := i/l.Heads, i%l.Heads
			keysAt := (row*2*c + head*headChannels) * area
			do(head, i*headChannels, x[keysAt:][:headChannels*area], x[keysAt+c*area:][:headChannels*area], keysAt)
		})
	}
	forward := func(y, x []float32) {
		q.project(p.net.param(l.Latent), p.net.param(l.Q), p.net.param(l.B))
		eachHead(x, func(head, outAt int, keys, values []float32, _ int) {
			weights := q.attentionWeights(head, keys)
			for i := range headChannels {
				var sum float64
				for t, w := range weights {
					sum += w * float64(values[i*area+t])
				}
				y[outAt+i] = float32(sum)
			}
		})
	}
	// backward uses the query that forward has projected, and computes the attention weights again.
	backward := func(dx, x, dy []float32) {
		// dq is the gradient with respect to each row's query. The gradients of the parameters follow from it.
		dq := make([]float32, p.n*c)
		eachHead(x, func(head, outAt int, keys, values []float32, _ int) {
			ds := q.scoreGradient(q.attentionWeights(head, keys), values, dy[outAt:][:headChannels])
			for i := range headChannels {
				var sum float64
				for t, d := range ds {
					sum += d * float64(keys[i*area+t])
				}
				dq[outAt+i] = float32(sum)
			}
		})
		p.addQueryGradients(l, dq, c)
		// The keys and the values are left, whose gradients are needed only if x needs one.
		if dx == nil {
			return
		}
		eachHead(x, func(head, outAt int, keys, values []float32, keysAt int) {
			weights, dy := q.attentionWeights(head, keys), dy[outAt:][:headChannels]
			for t, ds := range q.scoreGradient(weights, values, dy) {
				for i := range headChannels {
					dx[keysAt+i*area+t] = float32(ds * q.vector[head*headChannels+i]) // the key
					dx[keysAt+(c+i)*area+t] = float32(weights[t] * float64(dy[i]))    // the value
				}
			}
		})
	}
	// The last three arguments are the parameters that the two kernels read.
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
	// addGradient passes a parameter's gradient to the callback, unless the parameter is frozen, and then reports it as complete.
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
