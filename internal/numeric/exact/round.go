package exact

import "math"

// Block is the number of consecutive values that AddRounded rounds to the same resolution.
const Block = 256

// These constants describe the bits of a float32.
const (
	fractionBits = 23
	exponentBias = 127
	exponentMask = 0xff << fractionBits
)

// keptFractionBits is the number of bits that rounding leaves to the fraction of a block's largest magnitude.
const keptFractionBits = 14

// AddRounded is like Add, but first rounds each block of x to about 15 bits of its largest magnitude. The sum of a few such
// summands then takes 2 or 3 bytes between workers. The resolution of a block is 2^-15 of the power of two above its largest
// magnitude. Each number is rounded to the nearest multiple of the resolution, with ties to even.
func AddRounded(acc []int64, x []float32, n int) error { return addBlocks(acc, x, n, Block, true) }

// Short writes to dst the integers that AddRounded would add for the Block numbers x. Each is shifted right by shift zero bits,
// and takes 2 bytes, little-endian. Short returns a negative shift if the integers do not fit, or if x is out of range.
// x is one of n summands, which bounds its range (see Max).
func Short(dst []byte, x []float32, n int) (shift int) {
	largestBits := largest(x[:Block])
	exponent := int(largestBits>>fractionBits) - exponentBias
	resolution := exponent - keptFractionBits // as a power of two
	shift = resolution + unitBits
	mayOverflow := largestBits&(1<<fractionBits-1) >= 0x7fff00 // Such a fraction could round up to 2^15, which no int16 holds.
	if shift < 0 || largestBits > math.Float32bits(float32(Max(n))) || mayOverflow {
		return -1
	}
	scale := math.Float32frombits(uint32(exponentBias-resolution) << fractionBits) // 2^-resolution
	short(dst[:2*Block], x[:Block], scale)
	return shift
}

// rounder returns a constant that rounds the numbers of a block when it is added and then subtracted: 1.5 times 2^23 times the
// block's resolution. largest has the bits of the block's largest magnitude.
func rounder(largest uint32) float32 {
	return math.Float32frombits(largest&exponentMask + (fractionBits-keptFractionBits)<<fractionBits | 1<<(fractionBits-1))
}
