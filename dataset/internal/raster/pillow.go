package raster

import "math"

// filter is a resampling kernel. weight gives its value at a distance of up to reach, which is in source pixels when enlarging.
type filter struct {
	reach  float64
	weight func(x float64) float64
}

// Filters are the resampling filters that pretrained networks use, as Pillow defines them. With a nil filter, a Resampler is bilinear
// with coarser weights; "exact" is bilinear and gives the same bits as Pillow.
var Filters = map[string]*filter{
	"exact":   {1, func(x float64) float64 { return max(0, 1-math.Abs(x)) }},
	"bicubic": {2, cubic},
	"lanczos": {3, func(x float64) float64 {
		if x < -3 || x >= 3 {
			return 0
		}
		return sinc(x) * sinc(x/3)
	}},
}

// cubic is Keys' kernel with a = -1/2.
func cubic(x float64) float64 {
	const a = -0.5
	x = math.Abs(x)
	switch {
	case x < 1:
		return float64(float64(float64((a+2)*x)-(a+3))*x*x) + 1
	case x < 2:
		return float64(float64(float64(x-5)*x+8)*x-4) * a
	}
	return 0
}

func sinc(x float64) float64 {
	if x == 0 {
		return 1
	}
	x *= math.Pi
	return math.Sin(x) / x
}

// setPillow is Set with Pillow's weights for the filter f. It computes the results [lo, hi) of resizing a line from size to full
// pixels. A result is a pixel of the resized line: result lo+i is the sum of t.N source pixels from t.First[i] on, times the weights
// t.of(i). These are in fixed point, with WeightOne for 1.
//
// Here and in cubic, the conversions to float64 forbid fused multiply-add, so that all machines get the same bits.
func (t *Taps) setPillow(f *filter, size, full, lo, hi int) {
	scale := float64(size) / float64(max(full, 1)) // source pixels for each result
	widening := max(scale, 1)                      // When shrinking, the filter is widened to cover all source pixels.
	support := float64(f.reach * widening)
	// A result outside the resized line repeats the nearest one inside.
	inside := func(i int) int { return min(max(i, 0), full-1) }
	t.allocate(lo, hi, func(i int) (from, to int) { return reach(size, inside(i), scale, support) })
	clear(t.W)
	for i := range t.First {
		centre := float64((float64(inside(lo+i)) + 0.5) * scale)
		from, to := reach(size, inside(lo+i), scale, support) // the source pixels under the filter
		// The t.N pixels must lie within the source, so near its end they begin before from, with weights of 0.
		t.First[i] = int32(min(from, size-t.N))
		sum, weights := 0.0, t.of(i)[from-int(t.First[i]):]
		for x := range to - from {
			t.exact[x] = f.weight(float64((float64(from+x) - centre + 0.5) * float64(1/widening)))
			sum += t.exact[x]
		}
		// The weights are scaled to the sum WeightOne, and rounded half away from zero.
		for x := range to - from {
			w := float64(float64(t.exact[x]/sum) * WeightOne)
			weights[x] = int32(w + math.Copysign(0.5, w))
		}
	}
}
