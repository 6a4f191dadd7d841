package gorgonia

import (
	"fmt"
	"slices"
	"testing"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/gonum"
)

var transposes = []blas.Transpose{blas.NoTrans, blas.Trans}

// The native routine gives gonum's results for every transposition, with strides wider than the
// matrices.
func TestNativeBLAS(t *testing.T) {
	b := FindBLAS()
	if b.native == nil {
		t.Skip("no native BLAS on this machine: install libopenblas0-pthread to test it")
	}
	const m, n, k, pad = 7, 5, 9, 2
	r := random.Of(2, random.Test)
	for _, ta := range transposes {
		for _, tb := range transposes {
			lda, ldb := k+pad, n+pad
			if ta == blas.Trans {
				lda = m + pad
			}
			if tb == blas.Trans {
				ldb = k + pad
			}
			x, y, c := noise(r, 20*lda), noise(r, 20*ldb), noise(r, m*(n+pad))
			want, got := slices.Clone(c), slices.Clone(c)
			gonum.Implementation{}.Sgemm(ta, tb, m, n, k, 0.5, x, lda, y, ldb, 2, want, n+pad)
			b.Sgemm(ta, tb, m, n, k, 0.5, x, lda, y, ldb, 2, got, n+pad)
			assert.InDeltaSlice(t, want, got, 1e-5)
		}
	}
}

// Matrices that do not fit their slices must not reach native code.
func TestBLASChecksExtents(t *testing.T) {
	b := FindBLAS()
	x := make([]float32, 12)
	for name, call := range map[string]func(){
		"short A":  func() { b.Sgemm(blas.NoTrans, blas.NoTrans, 3, 4, 4, 1, x[:11], 4, make([]float32, 16), 4, 0, x, 4) },
		"short B":  func() { b.Sgemm(blas.NoTrans, blas.Trans, 3, 4, 4, 1, x, 4, make([]float32, 15), 4, 0, x, 4) },
		"short C":  func() { b.Sgemm(blas.Trans, blas.NoTrans, 3, 4, 4, 1, x, 3, make([]float32, 16), 4, 0, x[:11], 4) },
		"stride":   func() { b.Sgemm(blas.NoTrans, blas.NoTrans, 3, 4, 4, 1, x, 3, make([]float32, 16), 4, 0, x, 4) },
		"negative": func() { b.Sgemm(blas.NoTrans, blas.NoTrans, -1, 4, 4, 1, x, 4, x, 4, 0, x, 4) },
	} {
		assert.Panics(t, call, name)
	}
}

func TestDescription(t *testing.T) {
	assert.Contains(t, newLibrary().Description(), FindBLAS().String())
	assert.Contains(t, BLAS{}.String(), "gonum (Go)")
	assert.Equal(t, "gorgonia", New().Name())
}

// BenchmarkSgemm multiplies matrices of conv4's second, third and fourth layer at 48 pixels.
func BenchmarkSgemm(b *testing.B) {
	for _, s := range [][3]int{{64, 144, 288}, {128, 36, 576}, {128, 36, 1152}} {
		for name, g := range map[string]gemm{"found": FindBLAS(), "go": BLAS{}} {
			b.Run(fmt.Sprintf("%s/%dx%dx%d", name, s[0], s[1], s[2]), func(b *testing.B) {
				r := random.Of(2, random.Test)
				x, y, c := noise(r, s[0]*s[2]), noise(r, s[2]*s[1]), make([]float32, s[0]*s[1])
				for b.Loop() {
					g.Sgemm(blas.NoTrans, blas.NoTrans, s[0], s[1], s[2], 1, x, s[2], y, s[1], 0, c, s[1])
				}
				b.ReportMetric(2e-9*float64(s[0]*s[1]*s[2]*b.N)/b.Elapsed().Seconds(), "GFLOPS")
			})
		}
	}
}

func TestArenaClasses(t *testing.T) {
	for n := 1; n < 5000; n++ {
		c := sizeClass(n)
		require.GreaterOrEqual(t, c, n)
		require.LessOrEqual(t, c, max(64, n+n/8+1))
		require.Equal(t, c, sizeClass(c))
	}
}
