package semi

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// dense returns S as a matrix.
func (g *graph) dense() []float64 {
	n := len(g.edges)
	s := make([]float64, n*n)
	for i := range n {
		for _, e := range g.edges[i] {
			s[i*n+int(e.to)] = e.weight
		}
	}
	return s
}

// The graph written out: sort all distances, join, weigh, normalise.
func naiveGraph(s scene, k int) (neighbors []int32, normalised []float64) {
	n := len(s.labels)
	d := make([]float64, n*n)
	for i := range n {
		for j := range n {
			for c := range s.dim {
				diff := float64(s.rows[i*s.dim+c]) - float64(s.rows[j*s.dim+c])
				d[i*n+j] += diff * diff
			}
		}
	}
	w, width := make([]float64, n*n), 0.0
	for i := range n {
		var order []int32
		for j := range n {
			if j != i {
				order = append(order, int32(j))
			}
		}
		slices.SortStableFunc(order, func(a, b int32) int {
			if d[i*n+int(a)] < d[i*n+int(b)] {
				return -1
			}
			return 1
		})
		neighbors = append(neighbors, order[:k]...)
		for _, j := range order[:k] {
			width += d[i*n+int(j)] / float64(n*k)
		}
	}
	degree := make([]float64, n)
	for i := range n {
		for j := range n {
			if i != j && (slices.Contains(neighbors[i*k:(i+1)*k], int32(j)) || slices.Contains(neighbors[j*k:(j+1)*k], int32(i))) {
				w[i*n+j] = math.Exp(-d[i*n+j] / width)
				degree[i] += w[i*n+j]
			}
		}
	}
	for i := range n {
		for j := range n {
			w[i*n+j] /= math.Sqrt(degree[i] * degree[j])
		}
	}
	return neighbors, w
}

func TestGraphIsTheOneWrittenOut(t *testing.T) {
	for _, k := range []int{1, 4, 9, 39} {
		s := clusters(3, 5, 8, 2, 7, 0.5)
		g, err := newGraph(s.rows, s.dim, k, 1)
		require.NoError(t, err)
		neighbors, normalised := naiveGraph(s, k)
		require.Equal(t, neighbors, slices.Concat(g.neighbors...))
		require.InDeltaSlice(t, normalised, g.dense(), 1e-12)
	}
}

func TestGraphIsSymmetricAndBounded(t *testing.T) {
	s := clusters(4, 6, 10, 1, 16, 0.8)
	g, err := newGraph(s.rows, s.dim, 5, 3)
	require.NoError(t, err)
	n, w := len(g.edges), g.dense()
	for i := range n {
		require.Zero(t, w[i*n+i])
		for j := range n {
			require.Equal(t, w[i*n+j], w[j*n+i])
			require.GreaterOrEqual(t, w[i*n+j], 0.0)
		}
	}
}

// Embeddings start close together: the same points scaled by a thousandth give the same graph.
func TestGraphDoesNotDependOnScale(t *testing.T) {
	s := moons(1, 30, 0.05)
	small := slices.Clone(s.rows)
	for i := range small {
		small[i] /= 1024
	}
	a, err := newGraph(s.rows, 2, 6, 1)
	require.NoError(t, err)
	b, err := newGraph(small, 2, 6, 1)
	require.NoError(t, err)
	require.Equal(t, a, b)
}

func TestRowsThatCoincide(t *testing.T) {
	g, err := newGraph([]float32{1, 0, 1, 0, 1, 0, 1, 0}, 2, 2, 1)
	require.NoError(t, err)
	require.Equal(t, [][]int32{{1, 2}, {0, 2}, {0, 1}, {0, 1}}, g.neighbors, "ties go to the lower row")
	for _, e := range slices.Concat(g.edges...) {
		require.False(t, math.IsNaN(e.weight) || math.IsInf(e.weight, 0))
	}
}

func TestGraphRefusesRowsThatAreNotFinite(t *testing.T) {
	_, err := newGraph([]float32{0, 0, float32(math.NaN()), 0, 0, 0}, 2, 1, 1)
	require.ErrorContains(t, err, "a row is not finite")
}

func BenchmarkPrepare(b *testing.B) {
	for _, size := range []struct {
		name          string
		classes, rows int
	}{{"128", 16, 8}, {"512", 32, 16}, {"1024", 64, 16}} {
		b.Run(size.name, func(b *testing.B) {
			s := clusters(1, size.classes, size.rows, size.rows/2, 128, 0.7)
			l := New(DefaultConfig(), 1)
			for b.Loop() {
				require.NoError(b, l.Prepare(s.rows, s.labels, s.dim))
			}
		})
	}
}

func TestNearestIsSorting(t *testing.T) {
	for trial := range uint64(200) {
		r := random.Of(trial, random.Test)
		d := make([]float64, 2+r.IntN(30))
		for i := range d {
			d[i] = float64(r.IntN(10)) // many ties
		}
		self := r.IntN(len(d))
		var want []int32
		for j := range d {
			if j != self {
				want = append(want, int32(j))
			}
		}
		slices.SortStableFunc(want, func(a, b int32) int { return int(d[a] - d[b]) })
		got := make([]int32, 1+r.IntN(len(d)-1))
		nearest(got, d, self)
		require.Equal(t, want[:len(got)], got)
	}
}
