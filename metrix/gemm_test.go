package metrix

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

func randomMatrix(seed uint64, rows, cols int) matrix {
	m := dense(make([]float32, rows*cols), rows, cols)
	r := random.Of(seed, random.Test)
	for i := range m.data {
		m.data[i] = float32(r.Norm())
	}
	return m
}

func shuffled(m matrix) selection { return m.gather(random.Of(7, random.Test).Perm(m.rows)) }

// addProduct is the order of summation that runs depend on: blocks of 512, each from left to right.
func addProduct(to *float32, n int, a, b func(k int) float32) {
	for lo := 0; lo < n; lo += 512 {
		var s float32
		for k := lo; k < min(n, lo+512); k++ {
			s += a(k) * b(k)
		}
		*to += s
	}
}

// borders returns matrix sizes m, n, k around the sizes of tiles, panels and blocks.
func borders() [][3]int {
	return [][3]int{{1, 1, 1}, {3, 2, 5}, {6, 16, 512}, {25, 145, 513}, {17, 130, 1030}, {970, 35, 3}, {4, 0, 3}, {0, 5, 3}}
}

func TestMultiplyHasTheBitsOfAScalarLoop(t *testing.T) {
	for _, size := range borders() {
		m, n, k := size[0], size[1], size[2]
		b := shuffled(randomMatrix(2, k, n))
		for _, a := range []strided{randomMatrix(1, m, k).strided(), randomMatrix(1, k, m).transposed()} {
			want := randomMatrix(3, m, n)
			for at := range want.data {
				addProduct(&want.data[at], k, func(k int) float32 { return a.from(at/n, k).data[0] }, func(k int) float32 { return b.row(k)[at%n] })
			}
			for _, threads := range []int{1, 5} {
				got, team := randomMatrix(3, m, n), newTeam(threads)
				team.multiply(got, a, b)
				require.Equal(t, want, got, "size %v, %d threads", size, threads)
			}
		}
	}
}

func scalarSimilarities(a, b selection) matrix {
	want := dense(make([]float32, a.rows*b.rows), a.rows, b.rows)
	for at := range want.data {
		x, y := a.row(at/b.rows), b.row(at%b.rows)
		addProduct(&want.data[at], len(x), func(k int) float32 { return x[k] }, func(k int) float32 { return y[k] })
	}
	return want
}

func TestSimilaritiesHaveTheBitsOfAScalarLoop(t *testing.T) {
	team := newTeam(3)
	for _, size := range borders() {
		a, b := shuffled(randomMatrix(1, size[0], size[2])), shuffled(randomMatrix(2, size[1], size[2]))
		got := randomMatrix(3, a.rows, b.rows) // stale contents must not matter
		team.similarities(got, a, b)
		require.Equal(t, scalarSimilarities(a, b), got, "size %v", size)
	}
	x := shuffled(randomMatrix(4, 207, 53))
	for _, rows := range []int{0, 1, 16, 95, 96, 97, 200, 207} {
		got := randomMatrix(5, rows, x.rows)
		team.gram(got, x)
		require.Equal(t, scalarSimilarities(x.head(rows), x), got, "%d rows", rows)
	}
}

func TestSymmetrize(t *testing.T) {
	m, was, team := randomMatrix(6, 45, 70), randomMatrix(6, 45, 70), newTeam(2)
	team.symmetrize(m, 45)
	for i := range m.rows {
		for j, want := range was.row(i) {
			if j < 45 {
				want += was.row(j)[i]
			}
			require.Equal(t, want, m.row(i)[j])
		}
	}
}

func TestVectorKernelsHaveTheBitsOfThePortableOnes(t *testing.T) {
	const width = 2*groupLanes + 2*lanes // exercises the kernels of both widths
	for _, n := range []int{1, 4, 7, 8, 33, 61, 95, 127, 255, 511, 512} {
		x := randomMatrix(1, 8, n)
		both := func(fast, plain func(dst []float32)) {
			got, want := randomMatrix(2, tileRows, max(n, width)), randomMatrix(2, tileRows, max(n, width))
			fast(got.data)
			plain(want.data)
			require.Equal(t, want, got, "%d elements", n)
		}
		a, panels := [tileRows][]float32{x.row(0), x.row(5), x.row(2), x.row(3), x.row(4), x.row(1)}, randomMatrix(3, n, width).data
		both(func(d []float32) { tile(d, width, &a, 1, panels, n) }, func(d []float32) { tilePlain(d, width, &a, 1, panels, n) })
		both(func(d []float32) { fusedTile(d, width, &a, 1, panels, n) }, func(d []float32) { fusedTilePlain(d, width, &a, 1, panels, n) })
		columns := randomMatrix(4, n+1, tileRows).data
		apart := [tileRows][]float32{columns, columns[1:], columns[2:], columns[3:], columns[4:], columns[5:]}
		both(func(d []float32) { tile(d, width, &apart, tileRows, panels, n) }, func(d []float32) { tilePlain(d, width, &apart, tileRows, panels, n) })
		both(func(d []float32) { fusedTile(d, width, &apart, tileRows, panels, n) }, func(d []float32) { fusedTilePlain(d, width, &apart, tileRows, panels, n) })
		both(func(d []float32) { addTo(d, a[0]) }, func(d []float32) { addToPlain(d, a[0]) })
		both(func(d []float32) { scaleRow(d, a[0], 0.3) }, func(d []float32) { scalePlain(d, a[0], 0.3) })
		both(func(d []float32) { tangent(d, a[0], a[1], 0.3, 1.7) }, func(d []float32) { tangentPlain(d, a[0], a[1], 0.3, 1.7) })

		s, fast, plain := make([]float64, n), make([]float64, n), make([]float64, n)
		widen(s, a[0])
		logits(fast, s, 0.3, 0.07, 1.1)
		logitsPlain(plain, s, 0.3, 0.07, 1.1)
		require.Equal(t, plain, fast)
		addNegatives(fast, s, a[1], 0.3)
		addNegativesPlain(plain, s, a[1], 0.3)
		require.Equal(t, plain, fast)
		widenPlain(plain, a[0])
		require.Equal(t, plain, s)
		both(func(d []float32) { addNarrowed(d[:n], fast, 0.3) }, func(d []float32) { addNarrowedPlain(d[:n], fast, 0.3) })

		both(func(d []float32) { d[0] = dot32(a[0], a[1]) }, func(d []float32) { d[0] = dot32Plain(a[0], a[1]) })
		both(func(d []float32) { scaleAndMax(d[:n], d[n:], 0.3) }, func(d []float32) { scaleAndMaxPlain(d[:n], d[n:], 0.3) })
		both(func(d []float32) { scaleLanes(d[:n], a[0], 0.3) }, func(d []float32) { scaleLanesPlain(d[:n], a[0], 0.3) })
		both(func(d []float32) { addRejection(d, a[0], a[1], 0.3) }, func(d []float32) { addRejectionPlain(d, a[0], a[1], 0.3) })

		var want [4]float64
		rows, dy, scale := quad(a[:4]), quad(a[2:]), [4]float64{0.1, 0.7, 1.3, 9}
		radialsPlain(&want, &rows, &dy, &scale, 0)
		require.Equal(t, want, radials(&rows, &dy, &scale))
	}
}

func TestExpHasTheBitsOfTheStandardLibrary(t *testing.T) {
	r := random.Of(1, random.Test)
	x := []float64{0, math.Inf(1), math.Inf(-1), math.NaN(), 700, -700, 709.9, -745, 5e-324}
	for range 200_000 {
		x = append(x, r.Range(-760, 720), r.Range(-130, 2), r.Norm()*1e-5)
	}
	got := slices.Clone(x)
	exp(got)
	for i, v := range x {
		if math.Float64bits(got[i]) != math.Float64bits(math.Exp(v)) {
			t.Fatalf("exp(%v) is %v and not %v", v, got[i], math.Exp(v))
		}
	}
}

// BenchmarkMultiply reports the speed of the product on one core.
func BenchmarkMultiply(b *testing.B) {
	const m, n, k = 256, 512, 1024
	x, y, z, team := randomMatrix(1, m, k), randomMatrix(2, k, n), randomMatrix(3, m, n), newTeam(1)
	for b.Loop() {
		team.multiply(z, x.strided(), y.all())
	}
	b.ReportMetric(2*m*n*k*float64(b.N)/b.Elapsed().Seconds()/1e9, "GFLOPS")
}

func TestAPackedOperandHasTheBitsOfAScalarLoop(t *testing.T) {
	const m, n = 3, 20
	for _, k := range []int{1, blockInner - 1, blockInner, blockInner + 1, 2*blockInner + 7} {
		a, b := randomMatrix(1, m, k), randomMatrix(2, k, n)
		want, got := randomMatrix(3, m, n), randomMatrix(3, m, n)
		for at := range want.data {
			addProduct(&want.data[at], k, func(k int) float32 { return a.row(at / n)[k] }, func(k int) float32 { return b.row(k)[at%n] })
		}
		var p packed
		p.pack(b)
		new(buffers).multiplyPacked(got, a.strided(), &p)
		require.Equal(t, want, got, "%d rows", k)
	}
}
