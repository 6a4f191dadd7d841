package retrieval

import (
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

func TestMutualInformation(t *testing.T) {
	for _, c := range []struct {
		a, b []int32
		want float64
	}{
		{[]int32{0, 0, 1, 1}, []int32{7, 7, -3, -3}, 1},
		{[]int32{0, 0, 1, 1}, []int32{0, 1, 0, 1}, 0},
		{[]int32{5, 5}, []int32{6, 6}, 1},
		{[]int32{0, 0, 0}, []int32{0, 1, 2}, 0},
		// I = ln 2 / 2 * ... : joint (0,0) (0,0) (0,1) (1,1) of 4.
		{[]int32{0, 0, 0, 1}, []int32{0, 0, 1, 1}, func() float64 {
			ha := -(0.75*math.Log(0.75) + 0.25*math.Log(0.25))
			hb := math.Log(2)
			joint := -(0.5*math.Log(0.5) + 2*0.25*math.Log(0.25))
			return 2 * (ha + hb - joint) / (ha + hb)
		}()},
	} {
		require.InDelta(t, c.want, mutualInformation(c.a, c.b), 1e-12)
		require.InDelta(t, c.want, mutualInformation(c.b, c.a), 1e-12)
	}
}

func TestNMIOfSeparateAndOfMixedClasses(t *testing.T) {
	nmi := func(noise float64) float64 {
		set := smooth(random.Of(1, random.Test), 600, 16, 30, noise)
		got, err := NMI(context.Background(), set, 3, Options{})
		require.NoError(t, err)
		return got
	}
	tight, loose, none := nmi(0.05), nmi(0.7), nmi(50)
	require.Greater(t, tight, 0.95)
	require.Less(t, loose, tight)
	require.Less(t, none, loose)
	require.Less(t, none, 0.4, "chance: not 0, as 20 rows a class share some information with any 30 clusters")
}

func TestClustersDependOnRowsAndSeedAlone(t *testing.T) {
	set := smooth(random.Of(2, random.Test), 1500, 9, 40, 0.5)
	want, err := cluster(context.Background(), set, 40, 5, Options{Threads: 1})
	require.NoError(t, err)
	for _, threads := range []int{2, 5} {
		got, err := cluster(context.Background(), set, 40, 5, Options{Threads: threads})
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	plain, err := cluster(context.Background(), set, 40, 5, Options{kernel: dotPlain})
	require.NoError(t, err)
	require.Equal(t, want, plain)
	other, err := cluster(context.Background(), set, 40, 6, Options{})
	require.NoError(t, err)
	require.NotEqual(t, want, other)
}

// Every row ends at its nearest centroid, and every centroid is the mean of its rows.
func TestClusterConverges(t *testing.T) {
	set := smooth(random.Of(3, random.Test), 300, 5, 6, 0.1)
	of, err := cluster(context.Background(), set, 6, 1, Options{})
	require.NoError(t, err)
	means := make([][]float64, 6)
	count := make([]float64, 6)
	for c := range means {
		means[c] = make([]float64, set.Dim)
	}
	for i, c := range of {
		count[c]++
		for k, v := range set.row(i) {
			means[c][k] += float64(v)
		}
	}
	for i, c := range of {
		distance := func(c int) (d float64) {
			for k, v := range set.row(i) {
				d += math.Pow(float64(v)-means[c][k]/count[c], 2)
			}
			return d
		}
		for other := range means {
			if count[other] > 0 {
				require.LessOrEqual(t, distance(int(c)), distance(other)+1e-6)
			}
		}
	}
}

func TestClusterOfEqualRows(t *testing.T) {
	set := Rows{X: []float32{1, 1, 1, 1, 1}, Dim: 1}
	of, err := cluster(context.Background(), set, 3, 1, Options{})
	require.NoError(t, err)
	require.Equal(t, []int32{0, 0, 0, 0, 0}, of)
}

func TestPickRowFollowsTheWeights(t *testing.T) {
	weights := []float64{0, 0, 1, 0, 3, 0}
	require.Equal(t, 2, pickRow(0, weights))
	require.Equal(t, 2, pickRow(0.249, weights))
	require.Equal(t, 4, pickRow(0.25, weights))
	require.Equal(t, 4, pickRow(math.Nextafter(1, 0), weights))
	require.Equal(t, 4, pickRow(1, weights), "rounding may reach the total")
	require.Equal(t, 0, pickRow(0.5, make([]float64, 4)))
}

func TestClusterRefuses(t *testing.T) {
	set := smooth(random.Of(4, random.Test), 10, 3, 2, 0.5)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := cluster(ctx, set, 2, 1, Options{})
	require.ErrorIs(t, err, context.Canceled)
	set.X[4] = float32(math.NaN())
	_, err = NMI(context.Background(), set, 1, Options{})
	require.ErrorContains(t, err, "clustered row 1 holds NaN at element 1")
}

func BenchmarkNMI5kx128(b *testing.B) {
	set := smooth(random.Of(1, random.Test), 5000, 128, 1000, 1)
	for b.Loop() {
		_, err := NMI(context.Background(), set, 1, Options{})
		require.NoError(b, err)
	}
}
