//go:build !linux

package engine

// inHugePages does nothing on systems other than Linux.
func inHugePages(block []float32) []float32 { return block }
