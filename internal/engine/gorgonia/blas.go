package gorgonia

import (
	"fmt"
	"runtime"
	"sync"
	"unsafe"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/gonum"
	gg "gorgonia.org/gorgonia"
)

// BLAS is a gg.BLAS whose products of float32 matrices run in a native library if one was found, and in gonum's
// Go code if not. The zero value is gonum's.
//
// The library is loaded when the program runs, without cgo. It is told to use one thread, because
// the engine runs several products at once instead, which scales better and gives the same bits for
// any number of threads.
type BLAS struct {
	gonum.Implementation
	native *native
}

// native holds the functions of a loaded library; cblas passes matrices by row.
type native struct {
	name string // the library's name and version, and the processor whose kernels it uses

	sgemm func(order, ta, tb, m, n, k int32, alpha float32, a unsafe.Pointer, lda int32, b unsafe.Pointer, ldb int32, beta float32, c unsafe.Pointer, ldc int32)
}

// FindBLAS returns the BLAS of this machine. The first call in a process searches for it, and gives it to Gorgonia's own
// matrix products, too.
func FindBLAS() BLAS { return findOnce() }

var findOnce = sync.OnceValue(func() BLAS {
	b := BLAS{native: load()}
	gg.Use(b)
	return b
})

// String says which library does the matrix products.
func (b BLAS) String() string {
	if b.native == nil {
		return "gonum (Go); install libopenblas0-pthread for a faster one"
	}
	return b.native.name
}

// These are the values of cblas's enumerations.
const (
	rowMajor       = 101
	cblasNoTrans   = 111
	cblasTrans     = 112
	cblasConjTrans = 113
)

// cblasTranspose translates gonum's names of transposition into cblas numbers.
func cblasTranspose(t blas.Transpose) int32 {
	switch t {
	case blas.NoTrans:
		return cblasNoTrans
	case blas.Trans:
		return cblasTrans
	default:
		return cblasConjTrans
	}
}

// checkExtent panics, as gonum does, if a matrix that is r x c once t has been applied to it, with leading dimension ld,
// does not fit into n elements: native code would read past the end.
func checkExtent(name string, t blas.Transpose, r, c, ld, n int) {
	if t != blas.NoTrans {
		r, c = c, r
	}
	if ld < max(1, c) || n < (r-1)*ld+c {
		panic(fmt.Sprintf("blas: matrix %s of %d x %d with stride %d does not fit into %d elements", name, r, c, ld, n))
	}
}

// Sgemm computes C = alpha op(A) op(B) + beta C, where op(A) is m x k and op(B) k x n.
func (b BLAS) Sgemm(ta, tb blas.Transpose, m, n, k int, alpha float32, x []float32, ldx int, y []float32, ldy int, beta float32, c []float32, ldc int) {
	// An empty matrix has no first element whose address could be passed, so gonum handles that case.
	if b.native == nil || m <= 0 || n <= 0 || k <= 0 {
		b.Implementation.Sgemm(ta, tb, m, n, k, alpha, x, ldx, y, ldy, beta, c, ldc)
		return
	}
	checkExtent("A", ta, m, k, ldx, len(x))
	checkExtent("B", tb, k, n, ldy, len(y))
	checkExtent("C", blas.NoTrans, m, n, ldc, len(c))
	b.native.sgemm(rowMajor, cblasTranspose(ta), cblasTranspose(tb), int32(m), int32(n), int32(k), alpha,
		unsafe.Pointer(&x[0]), int32(ldx), unsafe.Pointer(&y[0]), int32(ldy), beta, unsafe.Pointer(&c[0]), int32(ldc))
	runtime.KeepAlive(x)
	runtime.KeepAlive(y)
	runtime.KeepAlive(c)
}
