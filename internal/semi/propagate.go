package semi

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// propagationTolerance is the bound on the relative error that decides how many iterations propagate makes.
const propagationTolerance = 1e-12

// affinities holds the affinities of all pairs of N rows, from -1 (different) to 1 (the same). The N x N matrix F is never
// formed. Its entries follow from a matrix H of N x C numbers, C being the classes that have labels in the batch; see propagate.
type affinities struct {
	labels     []int32   // the class of each row; negative if it is unknown
	classCount int       // C, the number of columns of reach
	reach      []float64 // H, N x C: how much of the labels of each class arrives at a row
	mass       []float64 // N: the sum of each row of reach
}

// propagate carries what the labels say about pairs of labelled rows along the graph to all pairs:
//
//	F = A W0 A^T,   A = (1-gamma) (I - gamma S)^-1
//
// W0[i,j] is 1 if the labels of rows i and j are equal, -1 if they differ, and 0 if one is unknown. S is the sparse matrix of the
// graph's normalised edge weights, whose row i is g.edges[i]. gamma is in [0, 1), and says how far labels reach; with 0 nothing is
// propagated.
//
// Let Y be the N x C matrix of one-hot labels, with zeros for unlabelled rows, and let m be the sums of its rows. Then
// W0 = 2 Y Y^T - m m^T, so with H = A Y
//
//	F[i,j] = 2 SUM_c H[i,c] H[j,c] - SUM_c H[i,c] SUM_c H[j,c]
//
// Only H is needed, which is a linear system with C right-hand sides and not N. The Chebyshev iteration solves it, using that the
// spectrum of I - gamma S lies in [1-gamma, 1+gamma]. Its number of steps depends only on gamma (see iterations), and it has no inner
// products, so the order of summation is fixed. With k neighbours for each row, a step costs about 2 k N C multiply-adds.
func propagate(g *graph, labels []int32, gamma float64, threads int) *affinities {
	n := len(labels)
	a := &affinities{labels: labels}
	columns := map[int32]int{} // the column of each known label in Y and H
	for _, label := range labels {
		if _, ok := columns[label]; label >= 0 && !ok {
			columns[label] = len(columns)
		}
	}
	a.classCount = len(columns)
	source := make([]float64, n*a.classCount) // (1-gamma) Y
	for i, label := range labels {
		if label >= 0 {
			source[i*a.classCount+columns[label]] = 1 - gamma
		}
	}
	a.reach = solve(g, source, a.classCount, gamma, threads)
	a.mass = make([]float64, n)
	for i := range n {
		for _, h := range a.reach[i*a.classCount : (i+1)*a.classCount] {
			a.mass[i] += h
		}
	}
	return a
}

// iterations returns the number of products with S that propagate makes. After T of them, the Chebyshev iteration errs by at most
// 2 rate^T, which must not exceed propagationTolerance.
func iterations(gamma float64) int {
	if gamma == 0 {
		return 0
	}
	rate := gamma / (1 + math.Sqrt(1-gamma*gamma))
	return int(math.Ceil(math.Log(propagationTolerance/2) / math.Log(rate)))
}

// solve returns x with (I - gamma S) x = b. Both are row-major matrices of width columns, with a row for each row of the graph. It
// uses the Chebyshev iteration (Golub and Varga 1961), in which previous is the x before the current one:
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
			// The first loop sets (1 - omega) previous + omega b, and the second adds omega gamma S x.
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

// between returns the affinity of two rows: what their labels say if both are known, else F[i,j], clamped to [-1, 1].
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
	var sameClassSum float64
	reachI, reachJ := a.reach[i*a.classCount:(i+1)*a.classCount], a.reach[j*a.classCount:(j+1)*a.classCount]
	for c := range reachI {
		sameClassSum += float64(reachI[c] * reachJ[c])
	}
	return 2*sameClassSum - float64(a.mass[i]*a.mass[j])
}
