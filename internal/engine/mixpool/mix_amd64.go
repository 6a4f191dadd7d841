package mixpool

import "golang.org/x/sys/cpu"

// mixBlockAVX2 needs n >= 2 slots.
//
//go:noescape
func mixBlockAVX2(dst *[lanes]float32, slots *[lanes]int32, a, b *float32, n int, first, second float32)

// mixBlock has the bits of mixBlockPlain.
func mixBlock(dst *[lanes]float32, slots *[lanes]int32, a, b []float32, lambda float32) {
	if len(a) == lanes || !cpu.X86.HasAVX2 {
		mixBlockPlain(dst, slots, a, b, lambda)
		return
	}
	mixBlockAVX2(dst, slots, &a[0], &b[0], len(a)/lanes, lambda, 1-lambda)
}
