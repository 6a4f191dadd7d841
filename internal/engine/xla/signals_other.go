//go:build !linux

package xla

// handlers has nothing to keep on systems without NVIDIA's plugin.
type handlers struct{}

func (*handlers) keep() (restore func()) { return func() {} }
