package exact

import (
	"math"

	"golang.org/x/sys/cpu"
)

// The vector loops over n elements, a multiple of 8, compute what the plain ones do, bit by bit.

//go:noescape
func largestAVX2(x *float32, n int) uint32

// addAVX2 needs magnitudes below narrow.
//
//go:noescape
func addAVX2(acc *int64, x *float32, n int, c float32)

//go:noescape
func shortAVX2(dst *byte, x *float32, n int, scale float32)

//go:noescape
func float32AVX2(dst *float32, acc *int64, n int) (largest uint32)

// narrow is the smallest float32 with 2^51 units: integers below that fit the fraction of a float64.
const narrow = 1 << 51 * Unit

// whole is how many of n elements the vector loops do.
func whole(n int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ 7
}

func largest(x []float32) uint32 {
	n := whole(len(x))
	if n == 0 {
		return largestPlain(x)
	}
	return max(largestAVX2(&x[0], n), largestPlain(x[n:]))
}

func add(acc []int64, x []float32, c float32, largest uint32) {
	n := whole(len(x))
	if n > 0 && largest < math.Float32bits(narrow) {
		addAVX2(&acc[:n][0], &x[0], n, c)
		acc, x = acc[n:], x[n:]
	}
	addPlain(acc, x, c)
}

// short takes whole blocks, of which the vector loop does 16 numbers at a time.
func short(dst []byte, x []float32, scale float32) {
	if whole(len(x)) == 0 {
		shortPlain(dst, x, scale)
		return
	}
	shortAVX2(&dst[0], &x[0], len(x), scale)
}

func toFloat32(dst []float32, acc []int64) (largest uint32) {
	n := whole(len(acc))
	if n > 0 {
		largest = float32AVX2(&dst[:n][0], &acc[0], n)
	}
	return max(largest, toFloat32Plain(dst[n:], acc[n:]))
}
