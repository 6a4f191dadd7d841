package dryrun

// The bytes of one value.
const (
	floatBytes = 4 // a float32: a weight, an activation, a similarity, or a gradient of one shard
	bf16Bytes  = 2
	sumBytes   = 8 // an exact gradient, which is an integer so that the order of summation does not matter

	// withGradientBytes is a float32 with its exact gradient.
	withGradientBytes = floatBytes + sumBytes
)

// The bytes of one pixel.
const (
	decodedPixelBytes = 4 // RGBA, as a decoder returns it
	packedPixelBytes  = 3 // RGB, in a raw pack
)

const (
	// flopsPerMultiplication counts a multiplication with its addition.
	flopsPerMultiplication = 2
	// trainingPasses is the work of training as a multiple of the forward pass, whose products each have two in the backward pass.
	trainingPasses = 3
)

const (
	secondsPerMinute = 60
	secondsPerHour   = 60 * secondsPerMinute
	secondsPerDay    = 24 * secondsPerHour
)
