package retrieval

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// uniform returns n values in [-1, 1).
func uniform(r *random.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.Range(-1, 1))
	}
	return x
}

// reference sums in the order that every kernel promises.
func reference(row, panel []float32, lane int) float32 {
	var sum float32
	for k, a := range row {
		sum += float32(a * panel[k*lanes+lane])
	}
	return sum
}

func TestKernelsAgreeBitForBit(t *testing.T) {
	for name, f := range map[string]kernel{"plain": dotPlain, "fastest": dotKernel()} {
		r := random.Of(1, random.Test)
		for _, m := range []int{0, 1, 3, 4, 5, 6, 7, 12, 23} {
			for _, dim := range []int{1, 2, 7, 64, 129} {
				rows, panel := uniform(r, m*dim), uniform(r, lanes*dim)
				stride := lanes + 16*(m%3)
				dst := make([]float32, m*stride)
				f(dst, stride, rows, panel, dim)
				for i := range m {
					for l := range lanes {
						want := reference(rows[i*dim:(i+1)*dim], panel, l)
						require.Equal(t, want, dst[i*stride+l], "%s: row %d of %d, lane %d, dim %d", name, i, m, l, dim)
					}
					for _, untouched := range dst[i*stride+lanes : (i+1)*stride] {
						require.Zero(t, untouched)
					}
				}
			}
		}
	}
}

func BenchmarkKernel(b *testing.B) {
	for name, f := range map[string]kernel{"plain": dotPlain, "fastest": dotKernel()} {
		b.Run(name, func(b *testing.B) {
			const dim, m = 128, 192
			r := random.Of(1, random.Test)
			rows, panel, dst := uniform(r, m*dim), uniform(r, lanes*dim), make([]float32, m*lanes)
			for b.Loop() {
				f(dst, lanes, rows, panel, dim)
			}
			b.ReportMetric(2*dim*m*lanes*float64(b.N)/b.Elapsed().Seconds()/1e9, "GFLOP/s")
		})
	}
}
