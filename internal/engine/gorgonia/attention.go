package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	"gonum.org/v1/gonum/blas"
	gg "gorgonia.org/gorgonia"
)

// head is one head of an attention: queries, keys and values of a row, each size x area, so that a token is a column.
// With the scale s = 1 / sqrt(size):
//
//	forward   W = softmax(s Q^T K), row by row;  Y = V W^T
//	backward  dV = dY W;  dW = dY^T V;  dS = s W (dW - rowsum(W dW)), elementwise;  dQ = K dS^T;  dK = Q dS
//
// product is BLAS's sgemm: c = alpha a b + beta c, where a is m x k and b is k x n, after the transpositions ta and tb.
type head struct {
	size, area int
	q, k, v    []float32
	product    func(ta, tb blas.Transpose, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int)
}

// weights computes the softmax over keys for every query. dst is W, with a row for each query.
func (h head) weights(dst []float32) {
	h.product(blas.Trans, blas.NoTrans, h.area, h.area, h.size, float32(1/math.Sqrt(float64(h.size))), h.q, h.area, h.k, h.area, 0, dst, h.area)
	for i := range h.area {
		row := dst[i*h.area:][:h.area]
		largest := row[0]
		for _, v := range row {
			largest = max(largest, v)
		}
		var sum float64
		for j, v := range row {
			row[j] = float32(math.Exp(float64(v - largest)))
			sum += float64(row[j])
		}
		for j, v := range row {
			row[j] = float32(float64(v) / sum)
		}
	}
}

// attention adds a self-attention. The backward pass recomputes the attention weights, so no area x area matrix is kept.
// A row of x has the queries, the keys and the values, one after the other; part is the size of each.
func (p assembler) attention(l *model.Attention, x *gg.Node, in model.Shape) (*gg.Node, error) {
	out := l.Output(in)
	area, size := in.H*in.W, out.C/l.Heads
	part := out.C * area
	product := p.net.blas.Sgemm
	// heads calls do for every head of every row. at is the head's offset in the output, and q is the offset of its queries in x.
	heads := func(x []float32, do func(worker int, h head, at, q int)) {
		parallel.For(p.net.threads, p.n*l.Heads, func(worker, i int) {
			row, index := i/l.Heads, i%l.Heads
			q := row*in.Size() + index*size*area
			h := head{size: size, area: area, q: x[q:][:size*area], k: x[q+part:][:size*area], v: x[q+2*part:][:size*area], product: product}
			do(worker, h, i*size*area, q)
		})
	}
	forward := func(y, x []float32) {
		heads(x, func(worker int, h head, at, _ int) {
			weights := p.net.scratch(worker, area*area)
			h.weights(weights)
			product(blas.NoTrans, blas.Trans, size, area, area, 1, h.v, area, weights, area, 0, y[at:][:size*area], area) // Y = V W^T
		})
	}
	backward := func(dx, x, dy []float32) {
		heads(x, func(worker int, h head, at, q int) {
			scratch := p.net.scratch(worker, 2*area*area)
			weights, ds := scratch[:area*area], scratch[area*area:]
			dOut := dy[at:][:size*area]
			dq, dk, dv := dx[q:][:size*area], dx[q+part:][:size*area], dx[q+2*part:][:size*area]
			h.weights(weights)
			product(blas.NoTrans, blas.NoTrans, size, area, area, 1, dOut, area, weights, area, 0, dv, area) // dV = dY W
			// ds is first the gradient with respect to the attention weights. The loop takes it back through the softmax and the scale.
			product(blas.Trans, blas.NoTrans, area, area, size, 1, dOut, area, h.v, area, 0, ds, area)
			for i := range area {
				w, dRow := weights[i*area:][:area], ds[i*area:][:area]
				dot := dotSums(w, dRow).dot
				for j := range dRow {
					dRow[j] = float32(float64(w[j]) * (float64(dRow[j]) - dot) / math.Sqrt(float64(size)))
				}
			}
			product(blas.NoTrans, blas.Trans, size, area, area, 1, h.k, area, ds, area, 0, dq, area)   // dQ = K dS^T
			product(blas.NoTrans, blas.NoTrans, size, area, area, 1, h.q, area, ds, area, 0, dk, area) // dK = Q dS
		})
	}
	return p.unary(l.Name, x, out, forward, backward)
}
