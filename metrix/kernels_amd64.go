package metrix

import (
	"slices"

	"golang.org/x/sys/cpu"
)

// This file selects the SIMD versions of the inner loops. The functions without a body are in assembly, and give the same bits as the
// portable loops with the suffix Plain (kernels.go). They check no bounds, and need counts above 0 that are multiples of their vector
// length: 8 for float32 arithmetic, and 4 for float64 with AVX2. So each Go function checks the bounds, gives the assembly the whole
// vectors, and leaves the remaining elements to the portable loop. An argument such as &dst[:n][0] is such a check: it panics if dst
// has no room for n elements.

//go:noescape
func spreadAVX2(dst *float32, stride int, src, next *float32, n int)

//go:noescape
func addAVX2(dst, src *float32, n int)

// expAVX2 stops before the first vector with an argument whose exponential may not be a normal number. It returns how many
// elements it has replaced.
//
//go:noescape
func expAVX2(x *float64, n int) (done int)

//go:noescape
func logitsAVX2(dst, s *float64, n int, top, t, level float64)

//go:noescape
func scaleAVX2(dst, x *float32, n int, scale float64)

//go:noescape
func tangentAVX2(dst, dy, x *float32, n int, scale, radial float64)

//go:noescape
func tangentAVX512(dst, dy, x *float32, n int, scale, radial float64)

//go:noescape
func widenAVX2(dst *float64, x *float32, n int)

//go:noescape
func addNarrowedAVX2(dst *float32, x *float64, n int, scale float64)

//go:noescape
func addNegativesAVX2(dst, x *float64, y *float32, n int, scale float64)

//go:noescape
func radialsAVX2(sums *[4]float64, x, dy *quad, scale *[4]float64, n int)

// vectorised is how many of n elements an AVX2 loop handles if its vectors have length elements. It is 0 without AVX2. length must
// be a power of two.
func vectorised(n, length int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ (length - 1)
}

// spread copies consecutive pieces of lanes floats from src to offsets in dst that are stride apart. lanes is the width of a panel of a
// matrix product (gemm.go). The assembly also prefetches as many floats of next, which must not be empty. Both versions copy only
// whole pieces, so nothing is left for the portable loop.
func spread(dst []float32, stride int, src, next []float32) {
	if vectorised(len(src), lanes) == 0 {
		spreadPlain(dst, stride, src)
		return
	}
	lastPiece := len(src)/lanes - 1
	_ = dst[lastPiece*stride+lanes-1] // checks the bounds
	spreadAVX2(&dst[0], stride, &src[0], &next[0], len(src))
}

// addTo adds src to the front of dst.
func addTo(dst, src []float32) {
	n := vectorised(len(src), 8)
	if n > 0 {
		addAVX2(&dst[:n][0], &src[0], n)
	}
	addToPlain(dst[n:], src[n:])
}

// logits writes the logarithm of a softmax of the similarities s: (s - largest) / temperature - logSumExp.
func logits(dst, s []float64, largest, temperature, logSumExp float64) {
	n := vectorised(len(s), 4)
	if n > 0 {
		logitsAVX2(&dst[:n][0], &s[0], n, largest, temperature, logSumExp)
	}
	logitsPlain(dst[n:], s[n:], largest, temperature, logSumExp)
}

// scaleRow writes x times scale to dst.
func scaleRow(dst, x []float32, scale float64) {
	n := vectorised(len(x), 4)
	if n > 0 {
		scaleAVX2(&dst[:n][0], &x[0], n, scale)
	}
	scalePlain(dst[n:], x[n:], scale)
}

// tangent is the backward pass of the normalisation of a row x. It adds (dy - y radial) scale to dst, where scale is 1/|x|, y is x times
// scale, and radial is the inner product of y and dy.
func tangent(dst, dy, x []float32, scale, radial float64) {
	n := vectorised(len(x), 4)
	switch {
	case n > 0 && n%8 == 0 && cpu.X86.HasAVX512F:
		tangentAVX512(&dst[:n][0], &dy[:n][0], &x[0], n, scale, radial)
	case n > 0:
		tangentAVX2(&dst[:n][0], &dy[:n][0], &x[0], n, scale, radial)
	}
	tangentPlain(dst[n:], dy[n:], x[n:], scale, radial)
}

// widen converts x to float64.
func widen(dst []float64, x []float32) {
	n := vectorised(len(x), 4)
	if n > 0 {
		widenAVX2(&dst[:n][0], &x[0], n)
	}
	widenPlain(dst[n:], x[n:])
}

// addNarrowed adds the front of x, times scale and rounded to float32, to dst.
func addNarrowed(dst []float32, x []float64, scale float64) {
	n := vectorised(len(dst), 4)
	if n > 0 {
		addNarrowedAVX2(&dst[0], &x[:n][0], n, scale)
	}
	addNarrowedPlain(dst[n:], x[n:], scale)
}

// addNegatives adds scale (1 - y) x to dst. y has the labels, so 1 - y is a candidate's weight as a negative.
func addNegatives(dst, x []float64, y []float32, scale float64) {
	n := vectorised(len(x), 4)
	if n > 0 {
		addNegativesAVX2(&dst[:n][0], &x[0], &y[:n][0], n, scale)
	}
	addNegativesPlain(dst[n:], x[n:], y[n:], scale)
}

// radials returns the radial of tangent for four rows at once: the inner product of x[i] times scale[i] with dy[i].
func radials(x, dy *quad, scale *[4]float64) (sums [4]float64) {
	n := vectorised(len(x[0]), 4)
	if n > 0 {
		for i := range x {
			_, _ = x[i][n-1], dy[i][n-1] // checks the bounds
		}
		radialsAVX2(&sums, x, dy, scale, n)
	}
	radialsPlain(&sums, x, dy, scale, n) // Here n is the first column that is left.
	return sums
}

// vectorExp says that expAVX2 gives the same bits as math.Exp. math.Exp uses another algorithm without FMA, and may change in
// another version of Go.
var vectorExp = cpu.X86.HasAVX2 && cpu.X86.HasFMA && expAgrees()

// expAgrees compares expAVX2 with math.Exp on a sample of arguments, from about -65 to 18.
func expAgrees() bool {
	want := make([]float64, 256)
	for i := range want {
		want[i] = float64(i-200) / 3.1
	}
	got := slices.Clone(want)
	expPlain(want)
	expAVX2(&got[0], len(got))
	return slices.Equal(want, got)
}

// exp replaces every element by its exponential. Where expAVX2 stops early, at a very large or small argument, math.Exp
// takes the next 8 elements, and expAVX2 then goes on.
func exp(x []float64) {
	for vectorExp && len(x) >= 8 {
		done := expAVX2(&x[0], len(x)&^7) // The length is rounded down to a multiple of 8.
		x = x[done:]
		n := min(len(x), 8)
		expPlain(x[:n])
		x = x[n:]
	}
	expPlain(x)
}
