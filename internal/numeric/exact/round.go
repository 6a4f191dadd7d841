package exact

import "math"

// Block is how many numbers AddRounded gives one resolution.
const Block = 256

// AddRounded is Add of x with about 15 bits of the largest of each Block numbers: the sum of a few such summands takes
// 2 or 3 bytes on its way between workers. Each number is rounded to the nearest multiple, the even one of two, of
// 2^-15 of the power of two above the largest of its block.
func AddRounded(acc []int64, x []float32, n int) error { return addBlocks(acc, x, n, Block, true) }

// Short writes to dst what AddRounded adds for the Block numbers x, without shift zeros at the end of each: then 2 bytes
// hold it, little-endian. It returns a negative shift if they do not, or if x is out of range.
func Short(dst []byte, x []float32, n int) (shift int) {
	found := largest(x[:Block])
	shift = int(found>>23) - (127 - 44 + 14)
	if shift < 0 || found > math.Float32bits(float32(Max(n))) || found&0x7fffff >= 0x7fff00 {
		return -1
	}
	short(dst[:2*Block], x[:Block], math.Float32frombits(uint32(2*127-found>>23+14)<<23))
	return shift
}

// rounder is a number that is so large beside the largest of a block, whose bits are given, that adding and
// subtracting it rounds: 1.5 times 2^23 times the resolution.
func rounder(largest uint32) float32 {
	return math.Float32frombits(largest&0x7f800000 + 9<<23 | 1<<22)
}
