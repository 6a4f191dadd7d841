package metrix

// The assembly checks no bounds, and needs counts above 0 that are multiples of 8, or of dotLanes for dot32AVX2. Each Go function
// gives it the whole vectors, and the rest to the loop of the same name with the suffix Plain, which kernels32.go documents.

//go:noescape
func dot32AVX2(x, y *float32, n int) float32

//go:noescape
func scaleAndMaxAVX2(dst, top *float32, n int, scale float32)

//go:noescape
func expAndSumAVX2(dst, sums, top *float32, n int)

//go:noescape
func scaleLanesAVX2(dst, by *float32, n int, scale float32)

//go:noescape
func addRejectionAVX2(dst, d, x *float32, n int, along float32)

func dot32(x, y []float32) float32 {
	n := vectorised(len(x), dotLanes)
	if n == 0 {
		return dot32Plain(x, y)
	}
	return addProducts(dot32AVX2(&x[0], &y[:n][0], n), x[n:], y[n:])
}

func scaleAndMax(dst, top []float32, scale float32) {
	n := vectorised(len(dst), 8)
	if n > 0 {
		scaleAndMaxAVX2(&dst[0], &top[:n][0], n, scale)
	}
	scaleAndMaxPlain(dst[n:], top[n:], scale)
}

func expAndSum(dst, sums, top []float32) {
	n := vectorised(len(dst), 8)
	if n > 0 {
		expAndSumAVX2(&dst[0], &sums[:n][0], &top[:n][0], n)
	}
	expAndSumPlain(dst[n:], sums[n:], top[n:])
}

func scaleLanes(dst, by []float32, scale float32) {
	n := vectorised(len(dst), 8)
	if n > 0 {
		scaleLanesAVX2(&dst[0], &by[:n][0], n, scale)
	}
	scaleLanesPlain(dst[n:], by[n:], scale)
}

func addRejection(dst, d, x []float32, along float32) {
	n := vectorised(len(x), 8)
	if n > 0 {
		addRejectionAVX2(&dst[:n][0], &d[:n][0], &x[0], n, along)
	}
	addRejectionPlain(dst[n:], d[n:], x[n:], along)
}
