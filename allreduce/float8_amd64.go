package allreduce

// The AVX2 loops take a positive multiple of 8 numbers, and compute the same as the plain Go loops.

//go:noescape
func packFloat8AVX2(dst *byte, x *float32, n int)

//go:noescape
func unpackFloat8AVX2(dst *float32, packed *byte, n int)

// packFloat8 writes the FP8 code of each x to dst. AVX2 takes the whole groups of 8, if the processor has it, and Go the rest.
func packFloat8(dst []byte, x []float32) {
	n := avx2Count(len(x), 8)
	if n > 0 {
		packFloat8AVX2(&dst[:n][0], &x[0], n)
	}
	packFloat8Plain(dst[n:], x[n:])
}

// unpackFloat8 is the inverse of packFloat8.
func unpackFloat8(dst []float32, packed []byte) {
	n := avx2Count(len(dst), 8)
	if n > 0 {
		unpackFloat8AVX2(&dst[0], &packed[:n][0], n)
	}
	unpackFloat8Plain(dst[n:], packed[n:])
}
