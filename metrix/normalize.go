package metrix

import "math"

// Normalize writes the rows of x, each divided by its Euclidean norm, to dst; dst may be x. A row
// of zeros stays zero.
func Normalize(dst, x []float32, dim int) {
	to := dense(dst, len(x)/dim, dim)
	squaredNorms(dense(x, to.rows, dim), func(i int, row []float32, squared float64) { scaleRow(to.row(i), row, inverseRoot(squared)) })
}

// NormalizeBackward adds to dst the gradient with respect to x of a scalar whose gradient with respect to
// Normalize(x) is grad. With y = x/|x|: dx = (dy - y (y . dy)) / |x|, so the radial part of dy has no effect. A row
// of zeros gets no gradient.
func NormalizeBackward(dst, grad, x []float32, dim int) {
	n := len(x) / dim
	raw, scales := dense(x, n, dim), make([]float64, n)
	squaredNorms(raw, func(i int, _ []float32, squared float64) { scales[i] = inverseRoot(squared) })
	normalizeBackward(dense(dst, n, dim), dense(grad, n, dim), raw, scales, func(i int) int { return i })
}

// normalizeBackward is NormalizeBackward where row i of grad belongs to row at(i) of dst and x. scales has the inverse norms of x.
func normalizeBackward(dst, grad, x matrix, scales []float64, at func(i int) int) {
	// The kernels take a quad, four rows, at a time. The last quad is filled up with copies of the last row, whose results are not used.
	for lo := 0; lo < grad.rows; lo += len(quad{}) {
		var rows, dy quad
		var scale [len(rows)]float64
		for k := range rows {
			i := min(lo+k, grad.rows-1)
			rows[k], dy[k], scale[k] = x.row(at(i)), grad.row(i), scales[at(i)]
		}
		// radials gives y . dy for each row, and tangent adds (dy - y radial) / |x| to dst.
		radial := radials(&rows, &dy, &scale)
		for k := range min(len(rows), grad.rows-lo) {
			tangent(dst.row(at(lo+k)), dy[k], rows[k], scale[k], radial[k])
		}
	}
}

// squaredNorms calls visit with each row of x and its squared norm, in order. visit may overwrite the row.
func squaredNorms(x matrix, visit func(i int, row []float32, squared float64)) {
	for lo := 0; lo < x.rows; lo += len(quad{}) {
		var rows quad // The last quad is filled up as in normalizeBackward.
		for k := range rows {
			rows[k] = x.row(min(lo+k, x.rows-1))
		}
		// With scales of 1, radials gives the inner product of each row with itself.
		squares := radials(&rows, &rows, &[len(rows)]float64{1, 1, 1, 1})
		for k := range min(len(rows), x.rows-lo) {
			visit(lo+k, rows[k], squares[k])
		}
	}
}

// inverseRoot returns 1/|x| of a squared norm, or 0 for a row of zeros.
func inverseRoot(squared float64) float64 {
	if squared == 0 {
		return 0
	}
	return 1 / math.Sqrt(squared)
}
