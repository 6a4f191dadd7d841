package allreduce

import "math"

// FP8 E4M3 has a sign, 4 bits of exponent with a bias of 7, and 3 bits of fraction. It has no infinities, and 0x7f is NaN.
const (
	float8Largest = 448
	float8Normal  = 0x1p-6 // the smallest normal number
	float8Unit    = 0x1p-9 // the smallest subnormal number
	float8NaN     = 0x7f
	// float8Rebias is the difference between the exponent biases of float32 and FP8, at the position of FP8's exponent.
	float8Rebias = (127 - 7) << 3
)

// packFloat8Plain and unpackFloat8Plain convert between float32 and FP8 in plain Go, which runs on every processor.
func packFloat8Plain(dst []byte, x []float32) {
	for i, v := range x {
		dst[i] = float8(v)
	}
}

func unpackFloat8Plain(dst []float32, packed []byte) {
	for i := range dst {
		dst[i] = widenFloat8(packed[i])
	}
}

// float8 returns the FP8 code that is nearest to v, with ties to even. A magnitude above float8Largest is clamped to it.
func float8(v float32) byte {
	sign := byte(math.Float32bits(v)>>24) & 0x80
	magnitude := math.Float32frombits(math.Float32bits(v) & math.MaxInt32)
	switch {
	case magnitude != magnitude: // Only NaN differs from itself.
		return sign | float8NaN
	case magnitude < float8Normal: // The code of a subnormal number counts its units.
		return sign | byte(math.RoundToEven(float64(magnitude)/float8Unit))
	}
	b := math.Float32bits(min(magnitude, float8Largest))
	// Round away the lower 20 of the 23 fraction bits, with ties to even, and then change the exponent's bias. Adding one less than half
	// of the last kept bit rounds a tie down. Adding that bit's own value, 0 or 1, turns this into a tie to even.
	return sign | byte(((b+(1<<19-1)+((b>>20)&1))>>20)-float8Rebias)
}

// widenFloat8 returns the value of an FP8 code. Codes whose magnitude is below 8 are subnormal.
func widenFloat8(code byte) float32 {
	magnitude := uint32(code & 0x7f)
	b := (magnitude + float8Rebias) << 20 // the float32 bits, if the number is normal
	switch {
	case magnitude == float8NaN:
		b = math.MaxInt32 // These bits are a NaN.
	case magnitude < 8:
		b = math.Float32bits(float32(magnitude) * float8Unit)
	}
	return math.Float32frombits(uint32(code&0x80)<<24 | b)
}
