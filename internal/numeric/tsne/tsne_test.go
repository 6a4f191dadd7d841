package tsne

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// clusters returns noisy one-hot rows, which no linear projection to the plane separates. Row i is of class i % classes.
func clusters(rows, classes int) []float32 {
	rng := random.Of(1, random.Geometry)
	x := make([]float32, rows*classes)
	for i := range x {
		x[i] = float32(0.3 * rng.Float64())
	}
	for i := range rows {
		x[i*classes+i%classes]++
	}
	return x
}

func distance(a, b Point) float64 { return math.Hypot(a[0]-b[0], a[1]-b[1]) }

func TestClassesAreSeparated(t *testing.T) {
	const classes = 25
	x := clusters(6*classes, classes)
	y := Project(x, classes, 10)
	require.Equal(t, y, Project(x, classes, 10))
	for i := range y {
		own, other := 0.0, math.Inf(1)
		for j := range y {
			if i%classes == j%classes {
				own = max(own, distance(y[i], y[j]))
			} else {
				other = min(other, distance(y[i], y[j]))
			}
		}
		require.Less(t, own, other, "point %d", i)
	}
}

func TestTheGradientIsThatOfTheDivergence(t *testing.T) {
	y := []Point{{0, 1}, {2, 0.5}, {-1, 0}, {0.3, 0.2}, {1, -2}}
	p := affinities(clusters(len(y), 3), 3, 2)
	require.InDelta(t, 1, floats.Sum(p), 1e-12)
	divergence := func() float64 {
		q := make([]float64, len(p))
		for k := range q {
			if i, j := k/len(y), k%len(y); i != j {
				q[k] = 1 / (1 + math.Pow(distance(y[i], y[j]), 2))
			}
		}
		floats.Scale(1/floats.Sum(q), q)
		return stat.KullbackLeibler(p, q)
	}
	grad := make([]Point, len(y))
	gradient(grad, y, p, 1)
	for i := range y {
		for axis := range 2 {
			before := divergence()
			y[i][axis] += 1e-7
			require.InDelta(t, (divergence()-before)/1e-7, grad[i][axis], 1e-5)
		}
	}
}

func TestTheConditionalHasThePerplexity(t *testing.T) {
	p := make([]float64, 6)
	conditional(p, []float64{0.1, math.Inf(1), 0.2, 0.5, 1, 2}, 3)
	require.Zero(t, p[1])
	require.InDelta(t, 3, math.Exp(stat.Entropy(p)), 0.01)
}

func TestCollapsedEmbeddingsGiveFinitePoints(t *testing.T) {
	for n := range 6 {
		y := Project(make([]float32, 2*n), 2, 30)
		require.Len(t, y, n)
		for _, point := range y {
			require.True(t, distance(point, Point{}) < 1e6, point)
		}
	}
}
