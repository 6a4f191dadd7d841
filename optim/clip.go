package optim

import "math"

// ClipValue clamps every value of x to [-limit, limit]; a limit that is not above 0 does nothing.
// NaN stays NaN.
func ClipValue(x []float32, limit float64) {
	if !(limit > 0) {
		return
	}
	hi := float32(limit)
	lo := -hi
	for i, v := range x {
		if v > hi {
			x[i] = hi
		} else if v < lo {
			x[i] = lo
		}
	}
}

// ClipNormOf returns the L2 norm of all parts together and, if it is finite and above limit, scales them down to norm
// limit; a limit that is not above 0 only measures. A norm that is not finite (a part holds NaN or an
// infinity) leaves them as they are: the caller has to refuse such gradients.
func ClipNormOf(limit float64, parts ...[]float32) float64 {
	var squares float64
	for _, x := range parts {
		squares += sumSquares(x)
	}
	norm := math.Sqrt(squares)
	if !(limit > 0) || !(norm > limit) || math.IsInf(norm, 0) {
		return norm
	}
	scale := float32(limit / norm)
	for _, x := range parts {
		for i := range x {
			x[i] *= scale
		}
	}
	return norm
}

// sumSquares returns the sum of the squares of x. It adds in float64, in four interleaved sums: the order is fixed, and
// the additions do not wait for each other.
func sumSquares(x []float32) float64 {
	var s0, s1, s2, s3 float64
	for ; len(x) >= 4; x = x[4:] {
		a, b, c, d := float64(x[0]), float64(x[1]), float64(x[2]), float64(x[3])
		s0 += a * a
		s1 += b * b
		s2 += c * c
		s3 += d * d
	}
	for _, v := range x {
		s0 += float64(v) * float64(v)
	}
	return (s0 + s1) + (s2 + s3)
}
