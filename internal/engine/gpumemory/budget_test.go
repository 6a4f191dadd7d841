package gpumemory

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

const gib = 1 << 30

// demandOf returns the Demand of a run whose single shard needs about the given number of GiB.
func demandOf(t *testing.T, needed float64) Demand {
	n, err := model.Build(model.Spec{Arch: "conv4", Side: 64, Dim: 16})
	require.NoError(t, err)
	run := Run{Network: n, Batch: Batch{Rows: 1, Shards: 1}}
	for float64(run.Bytes()) < needed*gib {
		run.Rows++
	}
	return Demand{Alone: func(gpus int) Run {
		run.GPUs = gpus
		return run
	}}
}

func TestTheBudgetOfCardsOf20GiB(t *testing.T) {
	for name, test := range map[string]struct {
		free              []float64 // GiB, as all others
		needed            float64
		fabric            bool
		fraction          string
		pool, limit, held float64
	}{
		"an empty card has the usual limit":          {free: []float64{20}, needed: 1, pool: 19, limit: 19},
		"a context is not another process":           {free: []float64{19.5}, needed: 1, pool: 18.5, limit: 18.5},
		"the driver's room comes from what is free":  {free: []float64{12}, needed: 1, pool: 11, limit: 11, held: 8},
		"the fullest counts, and NCCL once":          {free: []float64{20, 12, 15}, needed: 1, fabric: true, pool: 10, limit: 11, held: 8},
		"one GPU leaves room for a fabric":           {free: []float64{20}, needed: 1, fabric: true, pool: 18, limit: 19},
		"a run that needs NCCL's room keeps it":      {free: []float64{20, 20}, needed: 16.5, pool: 19, limit: 19},
		"also beside a fabric":                       {free: []float64{20}, needed: 16.5, fabric: true, pool: 19, limit: 19},
		"a run that needs the driver's room is kept": {free: []float64{0.8}, needed: 0.3, pool: 0.76, limit: 0.76, held: 18.24},
		"a stated fraction is the pool":              {free: []float64{20, 20}, needed: 1, fraction: "1", pool: 20, limit: 20},
		"and is a share of the total":                {free: []float64{12}, needed: 1, fraction: "0.5", pool: 10, limit: 10},
		"of which the plan takes what is free":       {free: []float64{6}, needed: 1, fraction: "0.5", pool: 10, limit: 5},
	} {
		t.Setenv(envFraction, test.fraction)
		var gpus []Occupancy
		for _, free := range test.free {
			gpus = append(gpus, Occupancy{Free: int64(free * gib), Total: 20 * gib})
		}
		d := demandOf(t, test.needed)
		d.UsesFabric = func(int64) bool { return test.fabric }
		b, err := NewBudget(gpus, d)
		require.NoError(t, err)
		got := []float64{20 * b.Share, float64(b.Limit) / gib, float64(b.Held) / gib}
		require.InDeltaSlice(t, []float64{test.pool, test.limit, test.held}, got, 1e-6, name)
		require.Equal(t, test.pool < test.limit, b.NCCL, name)
		share, _ := Fraction()
		require.EqualValues(t, int64(share*20*gib), b.Empty, "%s: refusals depend on the total", name)
	}
}

func TestAFullGPUHasALimitAndASilentOneNoBudget(t *testing.T) {
	b, err := NewBudget([]Occupancy{{Total: gib}}, demandOf(t, 0))
	require.NoError(t, err)
	require.True(t, b.Share > 0 && b.Limit > 0, "0 would be no limit")
	b, err = NewBudget([]Occupancy{{gib, gib}, {}}, demandOf(t, 0))
	require.NoError(t, err)
	require.Zero(t, b)
}
