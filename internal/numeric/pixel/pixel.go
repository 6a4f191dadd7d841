// Package pixel is the scale on which images enter a network.
package pixel

// Level is the brightness of the value v of a byte, from 0 to 1. It is rounded to float32 whatever the processor could fuse.
func Level(v int) float32 { return float32(float32(v) * (1.0 / 255)) }

// Normal brings a brightness to the scale of a network, for the mean of the channel and 1 over its deviation.
func Normal(level, mean, scale float32) float32 { return (level - mean) * scale }
