//go:build !linux

package engine

// inHugePages is for systems with a call for it.
func inHugePages(block []float32) []float32 { return block }
