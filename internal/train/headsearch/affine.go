package headsearch

import (
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/retrieval"
)

// Head maps features x to W x + b. It holds the rows of W and then b; nil is the identity. Its methods take the number of its
// outputs, dim. Only a head on inner blocks has more inputs than that.
type Head []float32

// Inputs is the number of features that the head takes.
func (h Head) Inputs(dim int) int {
	if h == nil {
		return dim
	}
	return len(h)/dim - 1
}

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

// Residual returns the parameters of a network's residual head that computes the same map as h.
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
	in := h.Inputs(dim)
	y := make([]float32, len(x)/in*dim)
	err := retrieval.Products(ctx, y, retrieval.Rows{X: x, Dim: in}, retrieval.Rows{X: h[:dim*in], Dim: in}, threadsOf(ctx))
	for i := range len(x) / in {
		if !evaluate.IsZero(x[i*in:][:in]) {
			for k, b := range h[dim*in:] {
				y[i*dim+k] += b
			}
		}
	}
	return y, err
}

// after returns the head that applies first, and then h, which is square.
func (h Head) after(ctx context.Context, first Head, dim int) (Head, error) {
	if first == nil {
		return h, nil
	}
	in := first.Inputs(dim)
	out, w := make(Head, len(first)), retrieval.Rows{X: h[:dim*dim], Dim: dim}
	for i := range dim {
		out[dim*in+i] = h[dim*dim+i] + float32(dot(h[i*dim:][:dim], first[dim*in:]))
	}
	return out, retrieval.Products(ctx, out, w, retrieval.Rows{X: transpose(first[:dim*in], in), Dim: dim}, threadsOf(ctx))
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
	mean   []float64
	within []float64 // covariance within the classes, scaled to a mean variance of 1; zeros if nothing varies
}

func newScatter(ctx context.Context, x []float32, labels []int32, dim int) (*scatter, error) {
	const block = 1024 // rows whose products are summed in float32
	s := &scatter{mean: make([]float64, dim), within: make([]float64, dim*dim)}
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
// With S = L L' its matrix is the inverse of L, which gives the same cosines as the inverse root of S in a tenth of the time.
func (s *scatter) whitening(shrinkage float64) Head {
	return whitener(s.within, s.mean, 1-shrinkage, shrinkage)
}

// whitener returns the head that subtracts a mean and whitens S = weight within + shrinkage I.
func whitener(within, mean []float64, weight, shrinkage float64) Head {
	dim := len(mean)
	// l becomes the Cholesky factor L of S, row by row.
	l := make([]float64, dim*dim)
	for i := range dim {
		row := l[i*dim:]
		for j := range i + 1 {
			v := float64(weight*within[i*dim+j]) - dot(row[:j], l[j*dim:])
			if j < i {
				row[j] = v / l[j*dim+j]
			} else {
				row[j] = math.Sqrt(max(v+shrinkage, shrinkage)) // only rounding could bring the pivot below shrinkage
			}
		}
	}
	// The head's matrix is the inverse of L, by forward substitution for each column. Its bias is minus that matrix times the mean.
	h, column, bias := make(Head, dim*dim+dim), make([]float64, dim), make([]float64, dim)
	for j := range dim {
		for i := j; i < dim; i++ {
			v := -dot(l[i*dim+j:i*dim+i], column[j:])
			if i == j {
				v = 1
			}
			column[i] = v / l[i*dim+i]
			h[i*dim+j] = float32(column[i])
			bias[i] -= float64(column[i] * mean[j])
		}
	}
	for i, b := range bias {
		h[dim*dim+i] = float32(b)
	}
	return h
}
