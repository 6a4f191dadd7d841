package mixpool

import "golang.org/x/sys/cpu"

// mixBlockAVX2 is mixBlockPlain in AVX2, for blocks of n >= 2 slots. first and second are the weights of a and b.
//
//go:noescape
func mixBlockAVX2(dst *[lanes]float32, slots *[lanes]int32, a, b *float32, n int, first, second float32)

// mixBlock computes the same bits as mixBlockPlain, with AVX2 if it can.
func mixBlock(dst *[lanes]float32, slots *[lanes]int32, a, b []float32, lambda float32) {
	if len(a) == lanes || !cpu.X86.HasAVX2 {
		mixBlockPlain(dst, slots, a, b, lambda)
		return
	}
	mixBlockAVX2(dst, slots, &a[0], &b[0], len(a)/lanes, lambda, 1-lambda)
}
