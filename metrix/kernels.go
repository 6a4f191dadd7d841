package metrix

import "math"

// This file has the portable inner loops. The package calls each by its name without Plain, which selects a SIMD version where there is
// one (kernels_amd64.go). Those versions give the same bits, so the order of the operations must not change in one of them alone.

// tilePlain is the core of a matrix product (gemm.go). It multiplies the tileRows rows of a, whose elements are step apart, by a matrix
// with inner rows, and adds the result to dst, whose rows are stride apart. The matrix comes as panels, each of which has lanes
// consecutive columns, row by row. tileRows and lanes are constants of gemm.go. For row i, and column l of panel p:
//
//	dst[i*stride + p*lanes + l] += SUM_k a[i][k*step] panels[(p*inner+k)*lanes + l]
func tilePlain(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	for p := 0; p*inner*lanes < len(panels); p++ {
		// Three rows and two columns are summed at a time, in registers: s21 is the sum for row i+2 and column l+1.
		for i := 0; i < tileRows; i += 3 {
			a0, a1, a2 := a[i], a[i+1], a[i+2]
			for l := 0; l < lanes; l += 2 {
				var s00, s01, s10, s11, s20, s21 float32
				panel := panels[p*inner*lanes+l:]
				for k := range inner {
					columns, x0, x1, x2 := panel[k*lanes:][:2], a0[k*step], a1[k*step], a2[k*step]
					s00 += x0 * columns[0]
					s01 += x0 * columns[1]
					s10 += x1 * columns[0]
					s11 += x1 * columns[1]
					s20 += x2 * columns[0]
					s21 += x2 * columns[1]
				}
				to := dst[i*stride+p*lanes+l:]
				to[0], to[1] = to[0]+s00, to[1]+s01
				to[stride], to[stride+1] = to[stride]+s10, to[stride+1]+s11
				to[2*stride], to[2*stride+1] = to[2*stride]+s20, to[2*stride+1]+s21
			}
		}
	}
}

// spreadPlain copies consecutive pieces of lanes floats from src to offsets in dst that are stride apart. That puts one row of a
// matrix into its panels. Floats after the last whole piece are ignored.
func spreadPlain(dst []float32, stride int, src []float32) {
	for p := range len(src) / lanes {
		copy(dst[p*stride:][:lanes], src[p*lanes:])
	}
}

// addToPlain adds src to the front of dst.
func addToPlain(dst, src []float32) {
	dst = dst[:len(src)]
	for i, v := range src {
		dst[i] += v
	}
}

// expPlain replaces every element by its exponential.
func expPlain(x []float64) {
	for i, v := range x {
		x[i] = math.Exp(v)
	}
}

// logitsPlain writes the logarithm of a softmax of the similarities s: (s - largest) / temperature - logSumExp. The caller
// passes the largest similarity, and the logarithm of the sum of exp((s - largest) / temperature).
func logitsPlain(dst, s []float64, largest, temperature, logSumExp float64) {
	for k, x := range s {
		dst[k] = (x-largest)/temperature - logSumExp
	}
}

// scalePlain writes x times scale to dst. It multiplies in float64, and then rounds to float32.
func scalePlain(dst, x []float32, scale float64) {
	dst = dst[:len(x)]
	for j, v := range x {
		dst[j] = float32(float64(v) * scale)
	}
}

// tangentPlain adds (dy - y radial) scale to dst, where y is x times scale. That is the backward pass of the normalisation of a row x,
// with scale = 1/|x| and radial the inner product of y and its gradient dy.
func tangentPlain(dst, dy, x []float32, scale, radial float64) {
	dst, dy = dst[:len(x)], dy[:len(x)]
	for j, v := range x {
		dst[j] += float32((float64(dy[j]) - float64(v)*scale*radial) * scale)
	}
}

// widenPlain writes x to the front of dst, as float64.
func widenPlain(dst []float64, x []float32) {
	dst = dst[:len(x)]
	for j, v := range x {
		dst[j] = float64(v)
	}
}

// addNarrowedPlain adds the front of x, times scale and rounded to float32, to dst.
func addNarrowedPlain(dst []float32, x []float64, scale float64) {
	for j, v := range x[:len(dst)] {
		dst[j] += float32(v * scale)
	}
}

// addNegativesPlain adds scale (1 - y) x to dst. y has each candidate's label: 1 for a positive, 0 for a negative, and between them
// for a mix. byComplement.of gives 1 - y, the candidate's weight as a negative.
func addNegativesPlain(dst, x []float64, y []float32, scale float64) {
	dst, y = dst[:len(x)], y[:len(x)]
	for k, v := range x {
		dst[k] += scale * byComplement.of(y[k]) * v
	}
}

// quad is four rows of equal length. Their sums are computed side by side, since each sum is a chain of dependent additions.
type quad [4][]float32

// radialsPlain computes the radial of tangentPlain for four rows. It adds to sums[i] the products (x[i][j] scale[i]) dy[i][j], from
// column j = first on, from left to right. A SIMD version can thus leave the last columns to it.
func radialsPlain(sums *[4]float64, x, dy *quad, scale *[4]float64, first int) {
	for i, row := range x {
		sum, rowScale, gradient := sums[i], scale[i], dy[i][first:]
		for j, v := range row[first:] {
			sum += float64(v) * rowScale * float64(gradient[j])
		}
		sums[i] = sum
	}
}
