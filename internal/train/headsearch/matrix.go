package headsearch

import (
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/retrieval"
)

// algebra computes with matrices that are too large for loops in Go. It halves them recursively, so that most of the work is in the fast
// matrix product retrieval.Products, whose bits are the same on all processors. A matrix is a slice of its rows, one after the other,
// and X' is the transpose of X.
type algebra struct {
	ctx context.Context // cancels the products, and carries their number of threads (WithThreads)
	err error           // the first error; all later results mean nothing, so the caller must check it at the end
}

// smallMatrixRows is the number of rows up to which a matrix is not halved, and plain loops do the work.
const smallMatrixRows = 24

// products returns x times the transpose of y. The rows of both have the given width.
func (a *algebra) products(x, y []float32, width int) []float32 {
	out := make([]float32, len(x)/width*(len(y)/width))
	if a.err == nil {
		a.err = retrieval.Products(a.ctx, out, retrieval.Rows{X: x, Dim: width}, retrieval.Rows{X: y, Dim: width}, threadsOf(a.ctx))
	}
	return out
}

// subtract subtracts x from the front of dst.
func subtract(dst, x []float32) {
	for i, v := range x {
		dst[i] -= v
	}
}

// columns returns a copy of the columns [lo, hi) of a matrix whose rows have the given width.
func columns(x []float32, width, lo, hi int) []float32 {
	out := make([]float32, 0, len(x)/width*(hi-lo))
	for row := range slices.Chunk(x, width) {
		out = append(out, row[lo:hi]...)
	}
	return out
}

// inverseFactor returns the inverse of the Cholesky factor L, the lower triangular matrix with s + shift I = L L'. s is a positive
// semidefinite n x n matrix, and shift is positive.
func (a *algebra) inverseFactor(s []float32, n int, shift float64) []float32 {
	if n <= smallMatrixRows {
		s64 := make([]float64, n*n)
		for i, v := range s {
			s64[i] = float64(v)
		}
		// whitener computes this inverse in float64, for 1 x s + shift I. It returns the n x n matrix, followed by a bias for
		// subtracting a mean. The mean is zero here, and the bias is cut off.
		return whitener(s64, make([]float64, n), 1, shift)[:n*n]
	}
	// The matrices are cut into four blocks, of which the upper left has top rows and columns:
	//
	//	L = | A      0 |      inverse of L = |  first   0      |
	//	    | below  B |                     | -corner  second |
	//
	// first and second are the inverses of A and B, and corner is the product second x below x first. B is the factor of the
	// Schur complement, which is the lower right block of s minus below x below'.
	top := n / 2
	bottom := n - top
	first := a.inverseFactor(columns(s[:top*n], n, 0, top), top, shift)
	below := a.products(columns(s[top*n:], n, 0, top), first, top) // This is the lower left block of s, times first'.
	schur := columns(s[top*n:], n, top, n)
	subtract(schur, a.products(below, below, top))
	second := a.inverseFactor(schur, bottom, shift)
	// products transposes its second operand. So the inner call gives (below x first)', and the outer one undoes that transpose.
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
	if n > smallMatrixRows {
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
				// The conversion rounds the product, which keeps some processors from fusing it with the subtraction.
				row[k] -= float32(along * v)
			}
		}
		length := float32(max(math.Sqrt(dot(row, row)), math.SmallestNonzeroFloat32)) // A row of zeros stays zero.
		for k := range row {
			row[k] /= length
		}
	}
}

// principalSubspace returns size orthonormal rows that span about the same space as the eigenvectors with the largest eigenvalues of
// moments. That is a positive semidefinite n x n matrix, whose diagonal is changed. The method is subspace iteration, which misses a
// direction only if that is hardly stronger than one that it keeps.
func (a *algebra) principalSubspace(moments []float32, n, size int) []float32 {
	const iterations = 4
	trace := 0.0
	for i := range n {
		trace += float64(moments[i*n+i])
	}
	// The shift is a hundredth of the mean eigenvalue. It changes no eigenvector, and keeps the rows independent if the rank is low.
	shift := float32(max(trace, 1) / float64(100*n))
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
		rows = a.products(rows, moments, n) // moments is symmetric, so this is rows x moments.
		a.orthonormalise(rows, n)
	}
	a.orthonormalise(rows, n) // a second pass removes rounding errors
	return rows
}
