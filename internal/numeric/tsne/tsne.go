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
	iterations      = 500 // steps of gradient descent
	earlyIterations = 150 // iterations with exaggerated attraction, in which the clusters form
	exaggeration    = 4   // factor of the attraction in the early iterations
	bisections      = 40  // most steps of the search for the width of a row's Gaussian
)

// Point is a position in the plane.
type Point [2]float64

// Project returns a point for each row of x, which is row-major and finite, with dim values in a row. The perplexity is the
// effective number of neighbours of a row. It is kept between 1 and a third of the other rows.
func Project(x []float32, dim int, perplexity float64) []Point {
	n := len(x) / dim
	points := make([]Point, n)
	if n < 2 {
		return points
	}
	joint := affinities(x, dim, max(1, min(perplexity, float64(n-1)/3)))
	rng := random.Of(0, random.Geometry) // The seed is fixed, and Geometry only names the purpose of the numbers.
	for i := range points {
		points[i] = Point{1e-3 * rng.Float64(), 1e-3 * rng.Float64()}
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
		gradient(grad, points, joint, attraction)
		for i := range points {
			for axis, g := range grad[i] {
				// Each coordinate has a gain on its learning rate, which grows while the descent keeps its direction, and shrinks otherwise.
				if g*velocity[i][axis] < 0 { // The last move went downhill by the present gradient too.
					gains[i][axis] += 0.2
				} else {
					gains[i][axis] = max(0.8*gains[i][axis], 0.01)
				}
				velocity[i][axis] = momentum*velocity[i][axis] - rate*gains[i][axis]*g
				points[i][axis] += velocity[i][axis]
			}
		}
	}
	return points
}

// affinities returns the symmetric n × n matrix of the joint probabilities that two rows are neighbours.
func affinities(x []float32, dim int, perplexity float64) []float64 {
	n := len(x) / dim
	distances := make([]float64, n*n)
	for i := range n {
		distances[i*n+i] = math.Inf(1) // The distances are squared. A row is not its own neighbour.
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
	// The joint probability of i and j is (p(j|i) + p(i|j)) / 2n, so that the whole matrix sums to 1.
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

// conditional sets dst[j] to the probability that a row picks row j as its neighbour, given its squared distances from all rows. That
// is proportional to exp(-precision x distance). The precision is found by bisecting its logarithm, until the distribution has the
// given perplexity.
func conditional(dst, distances []float64, perplexity float64) {
	nearest := slices.Min(distances) // Subtracting it gives the largest weight the value 1, so their sum is never 0.
	lo, hi := -20.0, 20.0
	for range bisections {
		middle := (lo + hi) / 2
		precision := math.Exp(middle)
		var sum, energy float64 // the sum of the weights, and that of the weights times their exponents
		for j, d := range distances {
			exponent := precision * (d - nearest)
			dst[j] = 0
			if exponent < 50 { // smaller weights would end as subnormal numbers, which are slow
				dst[j] = math.Exp(-exponent)
				sum += dst[j]
				energy += exponent * dst[j]
			}
		}
		floats.Scale(1/sum, dst)
		// excess is the entropy of the distribution less the logarithm of the perplexity.
		switch excess := math.Log(sum/perplexity) + energy/sum; {
		case math.Abs(excess) < 1e-3:
			return
		case excess > 0: // The distribution is too wide, so the precision must rise.
			lo = middle
		default:
			hi = middle
		}
	}
}

// gradient sets dst to the gradient of the Kullback-Leibler divergence KL(p, q) with respect to the points y, with p multiplied by
// attraction. p is the result of affinities, and q is the Student t kernel of each pair of points, divided by its total.
func gradient(dst, y []Point, p []float64, attraction float64) {
	kernel := func(dx, dy float64) float64 { return 1 / (1 + dx*dx + dy*dy) }
	total := 0.0
	for i := range y {
		for j := range i {
			total += 2 * kernel(y[i][0]-y[j][0], y[i][1]-y[j][1])
		}
	}
	repulsion := 1 / total // q of a pair is repulsion times its kernel.
	// Each pair j < i is visited once, and moves both points. dst[i] is overwritten before any later point adds to it.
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
