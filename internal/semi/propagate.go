package semi

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// truncation is the relative error at which propagate stops.
const truncation = 1e-12

// affinities holds the affinities of all pairs of N rows, from -1 (different) to 1 (the same). It is
// kept as a factor of N x C numbers, C being the classes that have labels in the batch.
type affinities struct {
	labels []int32
	width  int       // C
	reach  []float64 // H, N x C: how much of the labels of each class arrives at a row
	mass   []float64 // N: the sum of each row of reach
}

// propagate carries what the labels say about pairs of labelled rows along the graph to all pairs:
//
//	F = A W0 A^T,   A = (1-gamma) (I - gamma S)^-1,   W0[i,j] = 1, -1 or 0
//
// for labels that are equal, that differ, or of which one is unknown (negative). S has the graph's normalised edge weights. W0 is 2 Y Y^T - 1 1^T
// over labelled rows, Y their classes one-hot, so with H = A Y
//
//	F[i,j] = 2 SUM_c H[i,c] H[j,c] - SUM_c H[i,c] SUM_c H[j,c]
//
// and only A Y is needed: C right-hand sides, not N. They are solved by the Chebyshev iteration for
// the spectrum of I - gamma S, which lies in [1-gamma, 1+gamma]. The number of products with S depends
// only on gamma (see iterations), and there are no inner products, so the order of summation is fixed. Gamma says how far
// labels reach, and is in [0, 1); with 0 nothing is propagated. An iteration costs about 2 k N C multiply-adds.
func propagate(g *graph, labels []int32, gamma float64, threads int) *affinities {
	n := len(labels)
	a := &affinities{labels: labels}
	columns := map[int32]int{} // the column of each known label in Y and H
	for _, label := range labels {
		if _, ok := columns[label]; label >= 0 && !ok {
			columns[label] = len(columns)
		}
	}
	a.width = len(columns)
	source := make([]float64, n*a.width) // (1-gamma) Y
	for i, label := range labels {
		if label >= 0 {
			source[i*a.width+columns[label]] = 1 - gamma
		}
	}
	a.reach = solve(g, source, a.width, gamma, threads)
	a.mass = make([]float64, n)
	for i := range n {
		for _, h := range a.reach[i*a.width : (i+1)*a.width] {
			a.mass[i] += h
		}
	}
	return a
}

// iterations returns the number of products with S that propagate makes. After T of them, the Chebyshev iteration errs by at most
// 2 rate^T, which must not exceed truncation.
func iterations(gamma float64) int {
	if gamma == 0 {
		return 0
	}
	rate := gamma / (1 + math.Sqrt(1-gamma*gamma))
	return int(math.Ceil(math.Log(truncation/2) / math.Log(rate)))
}

// solve returns x with (I - gamma S) x = b, of width columns, by the Chebyshev iteration (Golub and
// Varga 1961):
//
//	x <- omega (gamma S x + b - previous) + previous,   omega <- 1 / (1 - gamma^2 omega / 4)
//
// omega is 1 in the first step, and 1 / (1 - gamma^2 / 2) in the second. A conversion to float64 rounds a product before it is added,
// so that no processor fuses the two operations.
func solve(g *graph, b []float64, width int, gamma float64, threads int) []float64 {
	x, previous := slices.Clone(b), make([]float64, len(b))
	omega := 1.0 // the first step, from x = b, has weight 1 and no predecessor
	for step := range iterations(gamma) {
		if step == 1 {
			omega = 1 / (1 - gamma*gamma/2)
		} else if step > 1 {
			omega = 1 / (1 - gamma*gamma*omega/4)
		}
		parallel.For(threads, len(g.edges), func(_, i int) {
			next := previous[i*width : (i+1)*width] // Row i of the next x is computed in the place of the previous one.
			for c := range next {
				next[c] = float64((1 - omega) * next[c])
				next[c] += float64(omega * b[i*width+c])
			}
			for _, e := range g.edges[i] {
				scale := omega * gamma * e.weight
				from := x[int(e.to)*width:][:width]
				for c, v := range from {
					next[c] += float64(scale * v)
				}
			}
		})
		x, previous = previous, x
	}
	return x
}

// between returns the affinity of two rows: what their labels say if both are known, else F[i,j].
func (a *affinities) between(i, j int) float64 {
	if a.labels[i] >= 0 && a.labels[j] >= 0 {
		if a.labels[i] == a.labels[j] {
			return 1
		}
		return -1
	}
	return max(-1, min(a.propagated(i, j), 1))
}

// propagated returns F[i,j], also where both labels are known. It costs C multiply-adds.
func (a *affinities) propagated(i, j int) float64 {
	var same float64
	p, q := a.reach[i*a.width:(i+1)*a.width], a.reach[j*a.width:(j+1)*a.width]
	for c := range p {
		same += float64(p[c] * q[c])
	}
	return 2*same - float64(a.mass[i]*a.mass[j])
}
