package headsearch

import (
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/retrieval"
)

// All matrices are flat and row-major. retrieval.Products(ctx, dst, a, b, threads) writes the inner product of every row of a with every
// row of b, which is a times the transpose of b. A conversion such as float64(x * y) forbids a fused multiply-add, so that all
// processors give the same bits.

// Head maps features x to W x + b. It holds the rows of W and then b; nil is the identity. Its methods take the number of its
// outputs, dim. Only a head on inner blocks has more inputs than that.
type Head []float32

// Inputs is the number of features that the head takes.
func (h Head) Inputs(dim int) int {
	if h == nil {
		return dim
	}
	return len(h)/dim - 1 // The head has dim*inputs weights and dim biases.
}

// identity returns the identity with its values written out, unlike the nil Head.
func identity(dim int) Head {
	h := make(Head, dim*dim+dim)
	for i := range dim {
		h[i*dim+i] = 1
	}
	return h
}

// fromResidual returns the head x + W x + b, given W and b as the residual head of a network has them.
func fromResidual(params []float32, dim int) Head {
	h := Head(slices.Clone(params))
	for i := range dim {
		h[i*dim+i]++
	}
	return h
}

// Residual returns the parameters of a network's residual head that computes the same map as h, which must be square.
func (h Head) Residual(dim int) []float32 {
	params := slices.Clone(h)
	if h == nil {
		params = identity(dim)
	}
	for i := range dim {
		params[i*dim+i]--
	}
	return params
}

// Apply maps rows of features. A row of zeros, which stands for a broken image, stays zero.
func (h Head) Apply(ctx context.Context, x []float32, dim int) ([]float32, error) {
	if h == nil {
		return slices.Clone(x), nil
	}
	inputs := h.Inputs(dim)
	y := make([]float32, len(x)/inputs*dim)
	err := retrieval.Products(ctx, y, retrieval.Rows{X: x, Dim: inputs}, retrieval.Rows{X: h[:dim*inputs], Dim: inputs}, threadsOf(ctx))
	for i := range len(x) / inputs {
		if !evaluate.IsZero(x[i*inputs:][:inputs]) {
			for k, b := range h[dim*inputs:] {
				y[i*dim+k] += b
			}
		}
	}
	return y, err
}

// after returns the head that applies first, and then h, which is square and not nil. With h = (W, b) and first = (V, c), that is
// (W V, W c + b).
func (h Head) after(ctx context.Context, first Head, dim int) (Head, error) {
	if first == nil {
		return h, nil
	}
	inputs := first.Inputs(dim)
	out, w := make(Head, len(first)), retrieval.Rows{X: h[:dim*dim], Dim: dim}
	// The loop writes the biases, and Products the weights in front of them.
	for i := range dim {
		out[dim*inputs+i] = h[dim*dim+i] + float32(dot(h[i*dim:][:dim], first[dim*inputs:]))
	}
	return out, retrieval.Products(ctx, out, w, retrieval.Rows{X: transpose(first[:dim*inputs], inputs), Dim: dim}, threadsOf(ctx))
}

// transpose transposes a row-major matrix whose rows have the given width.
func transpose(x []float32, width int) []float32 {
	out, n := make([]float32, len(x)), len(x)/width
	const tile = 16 // rows whose values share a cache line of the result
	for lo := 0; lo < n; lo += tile {
		for k := range width {
			for i := lo; i < min(lo+tile, n); i++ {
				out[k*n+i] = x[i*width+k]
			}
		}
	}
	return out
}

// dot returns the dot product. It rounds each product before adding it, so that all processors give the same bits.
// b may be longer than a. The terms at even and at odd positions are summed separately, and that order is part of the result.
func dot[T float32 | float64](a, b []T) float64 {
	var even, odd float64
	b = b[:len(a)]
	for i := 1; i < len(a); i += 2 {
		even += float64(float64(a[i-1]) * float64(b[i-1]))
		odd += float64(float64(a[i]) * float64(b[i]))
	}
	if last := len(a) - 1; last%2 == 0 {
		even += float64(float64(a[last]) * float64(b[last]))
	}
	return even + odd
}

// scatter holds the statistics of labelled features that whitening needs.
type scatter struct {
	mean   []float64 // mean of all rows
	within []float64 // covariance within the classes, scaled to a mean variance of 1; zeros if nothing varies
}

// newScatter computes the statistics of the rows x, which have dim features and a label each.
func newScatter(ctx context.Context, x []float32, labels []int32, dim int) (*scatter, error) {
	const block = 1024 // rows whose products are summed in float32
	s := &scatter{mean: make([]float64, dim), within: make([]float64, dim*dim)}
	// The first pass finds the mean of each class, as a sum and a count, and the mean of all rows.
	sums, counts := map[int32][]float64{}, map[int32]float64{}
	for i, label := range labels {
		counts[label]++
		if sums[label] == nil {
			sums[label] = make([]float64, dim)
		}
		sum := sums[label]
		for k, v := range x[i*dim:][:dim] {
			sum[k] += float64(v)
			s.mean[k] += float64(v) / float64(len(labels))
		}
	}
	// The second pass sums the outer products of the rows' deviations from their class means, a block of rows at a time.
	products := make([]float32, dim*dim)
	for lo := 0; lo < len(labels); lo += block {
		n := min(block, len(labels)-lo)
		deviations := retrieval.Rows{X: make([]float32, n*dim), Dim: n} // a row for each feature
		for i, label := range labels[lo : lo+n] {
			count := counts[label]
			for k, sum := range sums[label] {
				deviations.X[k*n+i] = float32(float64(x[(lo+i)*dim+k]) - sum/count)
			}
		}
		if err := retrieval.Products(ctx, products, deviations, deviations, threadsOf(ctx)); err != nil {
			return nil, err
		}
		for i, v := range products {
			s.within[i] += float64(v)
		}
	}
	// The matrix is scaled so that its diagonal has the mean 1.
	trace := 0.0
	for i := range dim {
		trace += s.within[i*dim+i]
	}
	for i := 0; trace > 0 && i < len(s.within); i++ {
		s.within[i] *= float64(dim) / trace
	}
	return s, nil
}

// whitening returns the head that centres features and whitens S = (1 - shrinkage) within + shrinkage I, for a shrinkage in (0, 1].
// With the Cholesky factorisation S = L L', its matrix is the inverse of L,
// which gives the same cosines as the inverse root of S in a tenth of the time.
func (s *scatter) whitening(shrinkage float64) Head {
	return whitener(s.within, s.mean, 1-shrinkage, shrinkage)
}

// whitener returns the head that subtracts a mean and whitens S = weight*within + shrinkage*I, where I is the identity matrix.
func whitener(within, mean []float64, weight, shrinkage float64) Head {
	dim := len(mean)
	// cholesky becomes the lower triangular factor L of S, row by row.
	cholesky := make([]float64, dim*dim)
	for i := range dim {
		row := cholesky[i*dim:]
		for j := range i + 1 {
			v := float64(weight*within[i*dim+j]) - dot(row[:j], cholesky[j*dim:])
			if j < i {
				row[j] = v / cholesky[j*dim+j]
			} else {
				row[j] = math.Sqrt(max(v+shrinkage, shrinkage)) // only rounding could bring the pivot below shrinkage
			}
		}
	}
	// The head's matrix is the inverse of L, by forward substitution for each column. Its bias is minus that matrix times the mean.
	h, column, bias := make(Head, dim*dim+dim), make([]float64, dim), make([]float64, dim)
	for j := range dim {
		for i := j; i < dim; i++ {
			v := -dot(cholesky[i*dim+j:i*dim+i], column[j:])
			if i == j { // The right-hand side is column j of the identity.
				v = 1
			}
			column[i] = v / cholesky[i*dim+i]
			h[i*dim+j] = float32(column[i])
			bias[i] -= float64(column[i] * mean[j])
		}
	}
	for i, b := range bias {
		h[dim*dim+i] = float32(b)
	}
	return h
}
