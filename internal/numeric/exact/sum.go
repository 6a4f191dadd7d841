package exact

import (
	"encoding/binary"
	"math"
)

// The plain Go loops, which run on every processor. Magnitudes of floats are ordered like their bits, with NaN and
// infinities above all others. So a value named largest holds the float32 bits of the largest magnitude.

// largestPlain returns the bits of the largest magnitude in x. The mask math.MaxInt32 clears the sign.
func largestPlain(x []float32) (largest uint32) {
	for _, v := range x {
		largest = max(largest, math.Float32bits(v)&math.MaxInt32)
	}
	return largest
}

// addPlain adds x to acc in fixed point. It first rounds each element by adding and subtracting c: the float32 sum with a
// large c loses the element's low bits. The function rounder chooses c, and a c of 0 changes nothing.
func addPlain(acc []int64, x []float32, c float32) {
	acc = acc[:len(x)]
	for i, v := range x {
		v += c
		v -= c
		acc[i] += int64(float64(v) * (1 / Unit))
	}
}

// shortPlain writes x times scale, rounded to the nearest integer, to dst as little-endian 16-bit integers.
func shortPlain(dst []byte, x []float32, scale float32) {
	for i, v := range x {
		binary.LittleEndian.PutUint16(dst[2*i:], uint16(int16(math.RoundToEven(float64(v*scale)))))
	}
}

// toFloat32Plain converts the fixed-point sums in acc to floats in dst.
func toFloat32Plain(dst []float32, acc []int64) (largest uint32) {
	dst = dst[:len(acc)]
	for i, v := range acc {
		dst[i] = float32(float64(v) * Unit)
	}
	return largestPlain(dst)
}

func addIntegersPlain(dst, src []int64) {
	for i, v := range src {
		dst[i] += v
	}
}
