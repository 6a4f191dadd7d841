//go:build !amd64

package mixpool

func mixBlock(dst *[lanes]float32, slots *[lanes]int32, a, b []float32, lambda float32) {
	mixBlockPlain(dst, slots, a, b, lambda)
}
