package retrieval

import (
	"context"
	"math"
)

// distances has the squared distance of each row from its nearest centroid, bitwise as squaredDistance gives it. k-means++ draws
// each further centroid by these distances.
//
// A new centroid c is the nearest centroid of only a few rows x. The kernel's fast inner product rules out the other rows, since
// |x-c|^2 = |x|^2 + |c|^2 - 2<x, c>. With d dimensions and u = 2^-24, twice the product errs by up to d u (|x|^2 + |c|^2), and
// squaredDistance by up to (d/2 + 10) u times the same sum. squaredDistance runs only on the rows within a margin wider than these errors.
//
// Cost: a copy of the rows as panels (see lanes), which each centroid reads once.
type distances struct {
	rows    Rows
	opt     Options
	panels  []float32 // all rows, laid out as panels for the kernel
	norms   []float64 // squared norm of each row
	squared []float64 // squared distance of each row from its nearest centroid
}

func newDistances(rows Rows, opt Options) *distances {
	n := rows.Len()
	d := &distances{rows: rows, opt: opt, norms: make([]float64, n), squared: make([]float64, n)}
	d.panels = panelsOf(rows, consecutive(0, n))
	for i := range n {
		d.squared[i] = math.Inf(1)
		for _, v := range rows.row(i) {
			d.norms[i] += float64(v) * float64(v)
		}
	}
	return d
}

// addCentroid makes a row a centroid.
func (d *distances) addCentroid(ctx context.Context, row int) error {
	const underflow = 1e-30 // more than all products of a row together can lose by underflow
	dim, centroid := d.rows.Dim, d.rows.row(row)
	margin := float64(dim+16) / (1 << 22) // 4 (d + 16) u
	return d.opt.blocks(ctx, d.rows.Len(), 32*lanes, func(lo, hi int) {
		var products [lanes]float32
		for first := lo; first < hi; first += lanes {
			d.opt.kernel(products[:], lanes, centroid, d.panels[first*dim:(first+lanes)*dim], dim)
			for i := first; i < min(first+lanes, hi); i++ {
				lowerBound := (d.norms[i]+d.norms[row])*(1-margin) - 2*float64(products[i-first]) - underflow
				if lowerBound >= d.squared[i] { // false if the product has overflowed to NaN
					continue
				}
				d.squared[i] = min(d.squared[i], float64(squaredDistance(d.rows.row(i), centroid)))
			}
		}
	})
}
