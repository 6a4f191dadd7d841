package exact

import (
	"math"

	"golang.org/x/sys/cpu"
)

// The AVX2 loops take n elements, a multiple of 8, and compute the same bits as the plain Go loops, such as addPlain, which
// handle the remaining elements. A uint32 result has the float32 bits of the largest magnitude; such bits compare as the magnitudes do.

//go:noescape
func largestAVX2(x *float32, n int) uint32

// addAVX2 adds wrong integers if the largest magnitude that it returns is not below limitOfAVX2.
//
//go:noescape
func addAVX2(acc *int64, x *float32, n int, c float32) (largest uint32)

//go:noescape
func shortAVX2(dst *byte, x *float32, n int, scale float32)

//go:noescape
func float32AVX2(dst *float32, acc *int64, n int) (largest uint32)

//go:noescape
func addIntegersAVX2(dst, src *int64, n int)

// The AVX-512 loops need a positive multiple of 16 elements.

//go:noescape
func addAVX512(acc *int64, x *float32, n int) (largest uint32)

//go:noescape
func float32AVX512(dst *float32, acc *int64, n int) (largest uint32)

// limitOfAVX2 is the magnitude from which addAVX2 fails. AVX2 cannot convert floats to 64-bit integers, so the loop reads them
// from the fraction of a float64, which holds fewer than 2^51 units.
const limitOfAVX2 = 1 << 51 * Unit

// lengthForAVX2 is how many of n elements the AVX2 loops handle. It is 0 without AVX2.
func lengthForAVX2(n int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ 7
}

// lengthForAVX512 is how many of n elements the AVX-512 loops handle. It is 0 without AVX-512.
func lengthForAVX512(n int) int {
	if !cpu.X86.HasAVX512F || !cpu.X86.HasAVX512DQ {
		return 0
	}
	return n &^ 15
}

// largest returns the float32 bits of the largest magnitude in x.
func largest(x []float32) uint32 {
	n := lengthForAVX2(len(x))
	if n == 0 {
		return largestPlain(x)
	}
	return max(largestAVX2(&x[0], n), largestPlain(x[n:]))
}

// add adds x to acc in fixed point, after rounding each element by adding and subtracting c; 0 rounds nothing. largest has the
// float32 bits of the largest magnitude in x, which decides whether AVX2 can be used.
func add(acc []int64, x []float32, c float32, largest uint32) {
	n := lengthForAVX2(len(x))
	if n > 0 && largest < math.Float32bits(limitOfAVX2) {
		addAVX2(&acc[:n][0], &x[0], n, c) // Slicing checks that acc is long enough, which the assembly does not.
		acc, x = acc[n:], x[n:]
	}
	addPlain(acc, x, c)
}

// addAndMeasure adds x to acc in fixed point and returns the float32 bits of its largest magnitude, in one pass where that is possible.
func addAndMeasure(acc []int64, x []float32) (largest uint32) {
	n := lengthForAVX512(len(x)) // the number of elements that a vector loop adds
	if n > 0 {
		largest = addAVX512(&acc[:n][0], &x[0], n)
	} else {
		n = lengthForAVX2(len(x))
		if n > 0 {
			largest = addAndMeasureAVX2(acc[:n], x[:n])
		}
	}
	return max(largest, addInTwoPasses(acc[n:], x[n:]))
}

// addAndMeasureAVX2 is addAndMeasure with AVX2. In the rare case that a summand is too large for addAVX2, it subtracts the wrong integers
// again, and uses the plain loop.
func addAndMeasureAVX2(acc []int64, x []float32) uint32 {
	largest := addAVX2(&acc[0], &x[0], len(x), 0)
	if largest < math.Float32bits(limitOfAVX2) {
		return largest
	}
	wrong := make([]int64, len(x))
	addAVX2(&wrong[0], &x[0], len(x), 0)
	for i, v := range wrong {
		acc[i] -= v
	}
	addPlain(acc, x, 0)
	return largest
}

// short writes x times scale to dst, rounded to 16-bit integers. len(x) must be a multiple of 16, which the AVX2 loop takes at a time.
func short(dst []byte, x []float32, scale float32) {
	if lengthForAVX2(len(x)) == 0 {
		shortPlain(dst, x, scale)
		return
	}
	shortAVX2(&dst[0], &x[0], len(x), scale)
}

// toFloat32 converts the sums of acc to dst, and returns the float32 bits of the largest magnitude.
func toFloat32(dst []float32, acc []int64) (largest uint32) {
	if n := lengthForAVX512(len(acc)); n > 0 {
		largest = float32AVX512(&dst[:n][0], &acc[0], n)
		dst, acc = dst[n:], acc[n:]
	}
	n := lengthForAVX2(len(acc))
	if n > 0 {
		largest = max(largest, float32AVX2(&dst[:n][0], &acc[0], n))
	}
	return max(largest, toFloat32Plain(dst[n:], acc[n:]))
}

// addIntegers adds src to dst.
func addIntegers(dst, src []int64) {
	n := lengthForAVX2(len(dst))
	if n > 0 {
		addIntegersAVX2(&dst[0], &src[0], n)
	}
	addIntegersPlain(dst[n:], src[n:])
}
