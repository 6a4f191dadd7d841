// Package exact sums float32 vectors so that the result does not depend on the order or the
// grouping of the summands: the key to a run that gives the same bits with any number of workers.
//
// Floating-point addition is not associative, so a sum over workers depends on who computed which
// summand. Adam divides gradients by their own size, hence such differences, though of the size of
// rounding, can move single parameters by whole learning rates. Here summands are converted to
// 64-bit fixed point first, and integers add up to the same whatever the order. A summand is rounded
// once, to a multiple of Unit; the sum once more, to float32.
package exact

import (
	"errors"
	"math"
)

// Unit is the resolution: 2^-44, about 5.7e-14. It is a few millionths of the 1e-8 that Adam adds to
// its denominator; smaller gradients have no effect in float32 either.
const Unit = 1.0 / (1 << unitBits)

const unitBits = 44

// limitBits is the number of bits of the largest sum of n summands. One bit beside the sign is spare, for callers
// that add two values in place of one summand.
const limitBits = 62

// ErrRange is returned for a summand that is not finite or too large to be summed exactly. In
// training it means that gradients have exploded.
var ErrRange = errors.New("a value is not finite or too large to be summed")

// Max is the largest magnitude that each of n summands may have: 2^62 units over all of them.
func Max(n int) float64 { return math.Ldexp(Unit, limitBits) / float64(max(n, 1)) }

// passFloats is how many elements are checked for range and added at a time, so few that they stay in the L1 cache.
const passFloats = 1 << 12

// Add adds x to acc element by element, x being one of n summands. After ErrRange acc is undefined.
func Add(acc []int64, x []float32, n int) error { return addBlocks(acc, x, n, passFloats, false) }

// addBlocks adds x, one of n summands, to acc in blocks of block elements. With round, it first rounds each block to a precision
// relative to the block's largest magnitude, as AddRounded says.
func addBlocks(acc []int64, x []float32, n, block int, round bool) error {
	// Magnitudes are compared as their float32 bits. These have the same order, and put NaN and infinity above all finite numbers.
	limit := math.Float32bits(float32(Max(n)))
	for len(x) > 0 {
		part := x[:min(len(x), block)]
		var largestBits uint32 // the largest magnitude in part
		if round {
			largestBits = largest(part)
			// rounder returns the constant that add adds to each element and subtracts again, which rounds the element.
			add(acc, part, rounder(largestBits), largestBits)
		} else {
			largestBits = addAndMeasure(acc, part)
		}
		if largestBits > limit {
			return ErrRange
		}
		acc, x = acc[len(part):], x[len(part):]
	}
	return nil
}

// addInTwoPasses adds x to acc and returns the bits of its largest magnitude. addAndMeasure uses it for the elements
// that no vector loop can add and measure in one pass.
func addInTwoPasses(acc []int64, x []float32) uint32 {
	const noRounding = 0
	largestBits := largest(x)
	add(acc, x, noRounding, largestBits)
	return largestBits
}

// AddIntegers adds the first len(dst) sums of src to dst.
func AddIntegers(dst, src []int64) { addIntegers(dst, src[:len(dst)]) }

// Of converts v, one of n summands, to fixed point.
func Of(v float64, n int) (int64, error) {
	if limit := Max(n); !(v <= limit && v >= -limit) { // The negation also refuses NaN.
		return 0, ErrRange
	}
	return int64(v * (1 / Unit)), nil
}

// Float32 writes the sums of acc to dst and returns the largest magnitude among them.
func Float32(dst []float32, acc []int64) (largest float32) {
	return math.Float32frombits(toFloat32(dst, acc))
}
