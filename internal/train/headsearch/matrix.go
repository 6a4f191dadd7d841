package headsearch

import (
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/retrieval"
)

// algebra computes with matrices that are too large for loops in Go, by recursion on retrieval.Products, whose bits are the same on all
// processors. It keeps the first error, after which its results mean nothing. A matrix is a slice of its rows, one after the other, and
// X' is the transpose of X.
type algebra struct {
	ctx context.Context
	err error
}

// smallMatrix is the number of rows at which the recursions end.
const smallMatrix = 24

// products returns x times the transpose of y. The rows of both have the given width.
func (a *algebra) products(x, y []float32, width int) []float32 {
	out := make([]float32, len(x)/width*(len(y)/width))
	if a.err == nil {
		a.err = retrieval.Products(a.ctx, out, retrieval.Rows{X: x, Dim: width}, retrieval.Rows{X: y, Dim: width}, threadsOf(a.ctx))
	}
	return out
}

func subtract(dst, x []float32) {
	for i, v := range x {
		dst[i] -= v
	}
}

// columns returns the columns [lo, hi) of a matrix whose rows have the given width.
func columns(x []float32, width, lo, hi int) []float32 {
	out := make([]float32, 0, len(x)/width*(hi-lo))
	for row := range slices.Chunk(x, width) {
		out = append(out, row[lo:hi]...)
	}
	return out
}

// inverseFactor returns the inverse of L in s + shift I = L L', for a positive semidefinite n x n matrix s and a positive shift.
func (a *algebra) inverseFactor(s []float32, n int, shift float64) []float32 {
	if n <= smallMatrix {
		wide := make([]float64, n*n)
		for i, v := range s {
			wide[i] = float64(v)
		}
		// whitener computes this factor in float64. With a mean of zero, its head is the n x n matrix and then a bias, which is cut off.
		return whitener(wide, make([]float64, n), 1, shift)[:n*n]
	}
	// The matrices are cut into 2 x 2 blocks, after the row and the column top:
	//
	//	L = | A      0 |      inverse of L = |  first   0      |
	//	    | below  B |                     | -corner  second |
	//
	// first and second are the inverses of A and B, and corner is the product second x below x first. B is the factor of the
	// Schur complement, which is the lower right block of s minus below x below'.
	top := n / 2
	bottom := n - top
	first := a.inverseFactor(columns(s[:top*n], n, 0, top), top, shift)
	below := a.products(columns(s[top*n:], n, 0, top), first, top)
	schur := columns(s[top*n:], n, top, n)
	subtract(schur, a.products(below, below, top))
	second := a.inverseFactor(schur, bottom, shift)
	corner := a.products(second, a.products(transpose(first, top), below, top), bottom)

	out := make([]float32, n*n)
	for i := range top {
		copy(out[i*n:], first[i*top:][:top])
	}
	for i := range bottom {
		row := out[(top+i)*n:]
		subtract(row, corner[i*top:][:top]) // The row is still zero, so this stores minus corner.
		copy(row[top:], second[i*bottom:][:bottom])
	}
	return out
}

// orthonormalise is Gram-Schmidt on rows of the given width, in place.
func (a *algebra) orthonormalise(rows []float32, width int) {
	n := len(rows) / width
	if n > smallMatrix {
		first, second := rows[:n/2*width], rows[n/2*width:]
		a.orthonormalise(first, width)
		// The rows of the second half lose their components along those of the first.
		components := a.products(second, first, width)
		subtract(second, a.products(components, transpose(first, width), n/2))
		a.orthonormalise(second, width)
		return
	}
	for i := range n {
		row := rows[i*width:][:width]
		for earlier := range slices.Chunk(rows[:i*width], width) {
			along := float32(dot(row, earlier))
			for k, v := range earlier {
				row[k] -= float32(along * v)
			}
		}
		length := float32(max(math.Sqrt(dot(row, row)), math.SmallestNonzeroFloat32))
		for k := range row {
			row[k] /= length
		}
	}
}

// principalSubspace returns size orthonormal rows that span about the same space as the first eigenvectors of a positive semidefinite
// n x n matrix, which it overwrites. It uses subspace iteration, which misses a direction only if that is hardly stronger than one it keeps.
func (a *algebra) principalSubspace(moments []float32, n, size int) []float32 {
	const iterations = 4
	trace := 0.0
	for i := range n {
		trace += float64(moments[i*n+i])
	}
	shift := float32(max(trace, 1) / float64(100*n)) // keeps the rows independent if the matrix has a low rank
	for i := range n {
		moments[i*n+i] += shift
	}
	// The iteration begins with evenly spaced rows of the matrix.
	var rows []float32
	for i := range size {
		row := i * n / size
		rows = append(rows, moments[row*n:][:n]...)
	}
	a.orthonormalise(rows, n)
	for range iterations {
		rows = a.products(rows, moments, n)
		a.orthonormalise(rows, n)
	}
	a.orthonormalise(rows, n) // a second pass removes rounding errors
	return rows
}
