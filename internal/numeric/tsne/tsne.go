// Package tsne projects embeddings to the plane with exact t-SNE (van der Maaten and Hinton, 2008). Time and memory are quadratic in the
// number of points, so it is meant for some hundreds of points. The same points always give the same map.
package tsne

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/metrixml/metrix/internal/numeric/random"
)

const (
	iterations      = 500
	earlyIterations = 150 // iterations with exaggerated attraction, in which the clusters form
	exaggeration    = 4
	bisections      = 40
)

// Point is a position in the plane.
type Point [2]float64

// Project returns a point for each row of x, which is row-major and finite. The perplexity is the effective number of neighbours of a
// row, and is lowered to a third of the rows.
func Project(x []float32, dim int, perplexity float64) []Point {
	n := len(x) / dim
	y := make([]Point, n)
	if n < 2 {
		return y
	}
	p := affinities(x, dim, max(1, min(perplexity, float64(n-1)/3)))
	rng := random.Of(0, random.Geometry)
	for i := range y {
		y[i] = Point{1e-3 * rng.Float64(), 1e-3 * rng.Float64()}
	}
	rate := float64(n) / (4 * exaggeration) // the largest learning rate at which the early iterations are stable
	grad := make([]Point, n)
	velocity := make([]Point, n)
	gains := slices.Repeat([]Point{{1, 1}}, n)
	for iteration := range iterations {
		attraction, momentum := 1.0, 0.8
		if iteration < earlyIterations {
			attraction, momentum = exaggeration, 0.5
		}
		gradient(grad, y, p, attraction)
		for i := range y {
			for axis, g := range grad[i] {
				// Each coordinate has a gain on its learning rate, which grows while the descent keeps its direction, and shrinks otherwise.
				if g*velocity[i][axis] < 0 {
					gains[i][axis] += 0.2
				} else {
					gains[i][axis] = max(0.8*gains[i][axis], 0.01)
				}
				velocity[i][axis] = momentum*velocity[i][axis] - rate*gains[i][axis]*g
				y[i][axis] += velocity[i][axis]
			}
		}
	}
	return y
}

// affinities returns the symmetric n × n matrix of the joint probabilities that two rows are neighbours.
func affinities(x []float32, dim int, perplexity float64) []float64 {
	n := len(x) / dim
	distances := make([]float64, n*n)
	for i := range n {
		distances[i*n+i] = math.Inf(1)
		for j := range i {
			other := x[j*dim:][:dim]
			var squared float32
			for k, v := range x[i*dim:][:dim] {
				squared += (v - other[k]) * (v - other[k])
			}
			distances[i*n+j] = float64(squared)
			distances[j*n+i] = float64(squared)
		}
	}
	p := make([]float64, n*n)
	row := make([]float64, n)
	for i := range n {
		conditional(row, distances[i*n:][:n], perplexity)
		for j, v := range row {
			p[i*n+j] += v / float64(2*n)
			p[j*n+i] += v / float64(2*n)
		}
	}
	return p
}

// conditional sets dst to the Gaussian distribution over squared distances that has the given perplexity. It bisects the logarithm
// of the precision.
func conditional(dst, distances []float64, perplexity float64) {
	nearest := slices.Min(distances)
	lo, hi := -20.0, 20.0
	for range bisections {
		middle := (lo + hi) / 2
		precision := math.Exp(middle)
		var sum, energy float64
		for j, d := range distances {
			e := precision * (d - nearest)
			dst[j] = 0
			if e < 50 { // smaller weights would end as subnormal numbers, which are slow
				dst[j] = math.Exp(-e)
				sum += dst[j]
				energy += e * dst[j]
			}
		}
		floats.Scale(1/sum, dst)
		// excess is the entropy of the distribution less the logarithm of the perplexity.
		switch excess := math.Log(sum/perplexity) + energy/sum; {
		case math.Abs(excess) < 1e-3:
			return
		case excess > 0:
			lo = middle
		default:
			hi = middle
		}
	}
}

// gradient sets dst to the gradient of the Kullback-Leibler divergence, with p multiplied by attraction.
func gradient(dst, y []Point, p []float64, attraction float64) {
	kernel := func(dx, dy float64) float64 { return 1 / (1 + dx*dx + dy*dy) }
	total := 0.0
	for i := range y {
		for j := range i {
			total += 2 * kernel(y[i][0]-y[j][0], y[i][1]-y[j][1])
		}
	}
	repulsion := 1 / total
	for i := range y {
		var gx, gy float64
		for j, pij := range p[i*len(y):][:i] {
			dx, dy := y[i][0]-y[j][0], y[i][1]-y[j][1]
			w := kernel(dx, dy)
			force := 4 * (attraction*pij - repulsion*w) * w
			gx += force * dx
			gy += force * dy
			dst[j][0] -= force * dx
			dst[j][1] -= force * dy
		}
		dst[i] = Point{gx, gy}
	}
}
