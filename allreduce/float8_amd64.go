package allreduce

// The AVX2 loops take a positive multiple of 8 numbers, and compute the same as the plain Go loops.

//go:noescape
func packFloat8AVX2(dst *byte, x *float32, n int)

//go:noescape
func unpackFloat8AVX2(dst *float32, packed *byte, n int)

func packFloat8(dst []byte, x []float32) {
	n := whole(len(x), 8)
	if n > 0 {
		packFloat8AVX2(&dst[:n][0], &x[0], n)
	}
	packFloat8Plain(dst[n:], x[n:])
}

func unpackFloat8(dst []float32, packed []byte) {
	n := whole(len(dst), 8)
	if n > 0 {
		unpackFloat8AVX2(&dst[0], &packed[:n][0], n)
	}
	unpackFloat8Plain(dst[n:], packed[n:])
}
