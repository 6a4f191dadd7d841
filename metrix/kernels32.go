package metrix

import (
	"math"
	"runtime"
)

// This file has the portable inner loops of softmax32, the softmax over many classes in float32. A function whose name ends in Plain
// has a SIMD version, which gives the same bits. A product is converted before it is added, so that the compiler does not fuse the two
// operations.

// fusedTilePlain adds a tile of a matrix product to dst, as tilePlain does, but with one rounding for each multiply-add. The right
// operand is cut into panels of inner rows and lanes columns. For each row i of a, panel p and column l:
//
//	dst[i*stride + p*lanes + l] += SUM_k a[i][k*step] panels[(p*inner+k)*lanes + l]
func fusedTilePlain(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	if runtime.GOARCH != "amd64" { // the workers of a run share an architecture, so other architectures may round as their compiler does
		tilePlain(dst, stride, a, step, panels, inner)
		return
	}
	for p := range len(panels) / (inner * lanes) {
		for i, row := range a {
			var sums [lanes]float32
			for k := range inner {
				for l, y := range panels[(p*inner+k)*lanes:][:lanes] {
					sums[l] = fma32(row[k*step], y, sums[l])
				}
			}
			addToPlain(dst[i*stride+p*lanes:], sums[:])
		}
	}
}

// fma32 returns x y + z, rounded once. The product is exact in float64. Rounding the sum twice goes wrong only if the first rounding
// ends halfway between two float32, and then its error says on which side the exact sum lies.
func fma32(x, y, z float32) float32 {
	product, addend := float64(x)*float64(y), float64(z)
	sum := product + addend
	// A float64 has 29 more bits than a float32. A sum halfway between two float32 has a one in the first of them, and zeros in the
	// lowest 28. Any other sum is safe to round again.
	if math.Float64bits(sum)&(1<<28-1) != 0 {
		return float32(sum)
	}
	added := sum - product
	lost := (product - (sum - added)) + (addend - added) // Knuth's two-sum
	// The sum moves one float64 towards the exact sum, which breaks the tie. Unlike !=, this test is false for NaN.
	if lost > 0 || lost < 0 {
		sum = math.Nextafter(sum, math.Copysign(math.Inf(1), lost))
	}
	return float32(sum)
}

// dotLanes is the number of partial sums of dot32.
const dotLanes = 32

// dot32Plain returns the inner product of x with the front of y.
func dot32Plain(x, y []float32) float32 {
	var sums [dotLanes]float32
	n := len(x) &^ (dotLanes - 1) // the length, rounded down to a multiple of dotLanes
	for j, v := range x[:n] {
		sums[j%dotLanes] += float32(v * y[j])
	}
	// The partial sums are folded in halves, until sums[0] has them all.
	for half := dotLanes / 2; half > 0; half /= 2 {
		addToPlain(sums[:], sums[half:2*half])
	}
	return addProducts(sums[0], x[n:], y[n:])
}

// addProducts adds the products of x and y to a sum, from left to right.
func addProducts(sum float32, x, y []float32) float32 {
	for j, v := range x {
		sum += float32(v * y[j])
	}
	return sum
}

// scaleAndMaxPlain multiplies dst by scale, and sets top to the elementwise maximum of top and dst.
func scaleAndMaxPlain(dst, top []float32, scale float32) {
	for j := range dst {
		dst[j] *= scale
		if dst[j] > top[j] {
			top[j] = dst[j]
		}
	}
}

// expAndSumPlain replaces dst by e^(dst - top), and adds that to sums.
func expAndSumPlain(dst, sums, top []float32) {
	for j, z := range dst {
		dst[j] = exp32(z - top[j])
		sums[j] += dst[j]
	}
}

// exp32 returns e^x for x <= 0, to a relative error of 3e-7, but at least e^-40. With x = n log 2 + r, a Taylor series gives e^r, and n
// goes into the exponent.
func exp32(x float32) float32 {
	const (
		least       = -40
		log2Leading = 0.693359375 // leading bits of log 2, so few that the product with n is exact
		log2Rest    = math.Ln2 - log2Leading
	)
	x = max(x, least)
	n := float32(math.RoundToEven(float64(x * math.Log2E)))
	r := x - float32(n*log2Leading) - float32(n*log2Rest)
	y := float32(1.0 / 720)
	for _, coefficient := range [...]float32{1.0 / 120, 1.0 / 24, 1.0 / 6, 0.5, 1, 1} {
		y = float32(y*r) + coefficient
	}
	// The exponent of a float32 begins at bit 23, so this multiplies y by 2^n.
	return math.Float32frombits(math.Float32bits(y) + uint32(int32(n))<<23)
}

// scaleLanesPlain multiplies dst elementwise by the slice by, and then by scale.
func scaleLanesPlain(dst, by []float32, scale float32) {
	for j := range dst {
		dst[j] = dst[j] * by[j] * scale
	}
}

// addRejectionPlain adds the vector d - along*x to the front of dst. With along = d.x / |x|^2, that is the part of d
// perpendicular to x, which is called its rejection.
func addRejectionPlain(dst, d, x []float32, along float32) {
	for j, v := range x {
		dst[j] += d[j] - float32(along*v)
	}
}
