// Package pixel converts pixel values to the scale on which images enter a network.
package pixel

// Level converts the byte value v to a brightness from 0 to 1. The result is rounded to float32 even where the compiler could fuse
// the product with a later addition.
func Level(v int) float32 { return float32(float32(v) * (1.0 / 255)) }

// Normal normalises a brightness for a network. mean is the mean of the channel, and scale is 1 over its standard deviation.
func Normal(level, mean, scale float32) float32 { return (level - mean) * scale }
