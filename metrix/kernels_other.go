//go:build !amd64

package metrix

// tile and the functions below have no assembly here. They are the portable loops, which kernels.go and kernels32.go document.
func tile(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	tilePlain(dst, stride, a, step, panels, inner)
}

func fusedTile(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	fusedTilePlain(dst, stride, a, step, panels, inner)
}

func spread(dst []float32, stride int, src, _ []float32) { spreadPlain(dst, stride, src) }

func addTo(dst, src []float32)                 { addToPlain(dst, src) }
func exp(x []float64)                          { expPlain(x) }
func scaleRow(dst, x []float32, scale float64) { scalePlain(dst, x, scale) }

func logits(dst, s []float64, top, t, level float64) { logitsPlain(dst, s, top, t, level) }

func tangent(dst, dy, x []float32, scale, radial float64) { tangentPlain(dst, dy, x, scale, radial) }

func widen(dst []float64, x []float32) { widenPlain(dst, x) }

func addNarrowed(dst []float32, x []float64, scale float64) { addNarrowedPlain(dst, x, scale) }

func addNegatives(dst, x []float64, y []float32, scale float64) { addNegativesPlain(dst, x, y, scale) }

func radials(x, dy *quad, scale *[4]float64) (sums [4]float64) {
	radialsPlain(&sums, x, dy, scale, 0)
	return sums
}

func dot32(x, y []float32) float32 { return dot32Plain(x, y) }

func scaleAndMax(dst, top []float32, scale float32)   { scaleAndMaxPlain(dst, top, scale) }
func expAndSum(dst, sums, top []float32)              { expAndSumPlain(dst, sums, top) }
func scaleLanes(dst, by []float32, scale float32)     { scaleLanesPlain(dst, by, scale) }
func addRejection(dst, d, x []float32, along float32) { addRejectionPlain(dst, d, x, along) }
