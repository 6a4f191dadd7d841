package exact

import "math"

// Block is the number of consecutive values that AddRounded rounds to the same resolution.
const Block = 256

// AddRounded is like Add, but first rounds each block of x to about 15 bits of its largest magnitude. The sum of a few such
// summands then takes 2 or 3 bytes between workers. The resolution of a block is 2^-15 of the power of two above its largest
// magnitude. Each number is rounded to the nearest multiple of the resolution, with ties to even.
func AddRounded(acc []int64, x []float32, n int) error { return addBlocks(acc, x, n, Block, true) }

// Short writes to dst the integers that AddRounded would add for the Block numbers x. Each is shifted right by shift zero bits,
// and takes 2 bytes, little-endian. Short returns a negative shift if the integers do not fit, or if x is out of range.
// x is one of n summands, which bounds its range (see Max).
func Short(dst []byte, x []float32, n int) (shift int) {
	found := largest(x[:Block])
	// found holds the bits of the largest magnitude. The resolution is 2^(e-14) for its exponent e, which has a bias of 127, and a
	// unit is 2^-44. A fraction of 0x7fff00 or more could round up to 2^15, which an int16 cannot hold.
	shift = int(found>>23) - (127 - 44 + 14)
	if shift < 0 || found > math.Float32bits(float32(Max(n))) || found&0x7fffff >= 0x7fff00 {
		return -1
	}
	// The last argument is 1 over the resolution, built from its exponent bits.
	short(dst[:2*Block], x[:Block], math.Float32frombits(uint32(2*127-found>>23+14)<<23))
	return shift
}

// rounder returns a constant that rounds the numbers of a block when it is added and then subtracted: 1.5 times 2^23 times the
// block's resolution. largest has the bits of the block's largest magnitude.
func rounder(largest uint32) float32 {
	return math.Float32frombits(largest&0x7f800000 + 9<<23 | 1<<22)
}
