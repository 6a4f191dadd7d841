package host

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// Summands of sums and of a shard that is not among them give the ring what both add up to, and
// clip gradients, not the statistics behind them.
func TestSummands(t *testing.T) {
	const n, gradients, clip, shards = 2*blockInts + 77, 2*blockInts + 5, 2, 3
	r := random.Of(1, random.Test)
	summed, latest, others := make([]float32, n), make([]float32, n), make([]int64, n)
	for i := range n {
		summed[i], latest[i], others[i] = float32(r.Norm()), float32(r.Norm()), int64(r.Norm()/exact.Unit)
	}
	acc := make([]int64, n)
	require.NoError(t, exact.Add(acc, summed, shards))
	both := append([]int64(nil), acc...)
	require.NoError(t, exact.Add(both, latest, shards))
	alone := make([]int64, n)
	require.NoError(t, exact.Add(alone, latest, shards))

	for name, c := range map[string]struct {
		own  []int64
		from summands
	}{
		"sums and a shard": {both, summands{shardSums: acc, lastShard: latest}},
		"sums":             {acc, summands{shardSums: acc}},
		"a shard":          {alone, summands{lastShard: latest}},
	} {
		c.from.shards, c.from.gradientCount, c.from.clip, c.from.totals = shards, gradients, clip, make([]float32, n)
		const lo = 100
		got := make([]int64, n-lo)
		require.NoError(t, c.from.Load(got, lo))
		require.Equal(t, c.own[lo:], got, name)
		if name == "sums" {
			require.Equal(t, c.own[lo:n-1], c.from.Stored(lo, n-1))
		} else {
			require.Nil(t, c.from.Stored(lo, n), name)
		}
		if floats := c.from.Floats(lo, n); floats != nil { // which another worker converts
			clear(got)
			require.NoError(t, c.from.AddFloats(got, floats))
			require.Equal(t, c.own[lo:], got, name)
		} else {
			require.NotEqual(t, "a shard", name)
		}
		require.NoError(t, c.from.Add(got, lo))
		want, clipped := make([]float32, n), 0
		for i := range n {
			if i >= lo {
				require.Equal(t, 2*c.own[i], got[i-lo], name)
				want[i] = float32(float64(c.own[i]+others[i]) * exact.Unit)
			}
			if i < gradients && (want[i] > clip || want[i] < -clip) {
				want[i] = min(max(want[i], -clip), clip)
				clipped++
			}
		}
		require.NotZero(t, clipped)
		require.NoError(t, c.from.Finish(append([]int64(nil), others[lo:]...), lo))
		require.Equal(t, want, c.from.totals, name)
	}
}
