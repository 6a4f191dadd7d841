package step

import (
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// Weights and running statistics are averaged from the first ones on, and exchanged for as long as Averaged runs.
func TestAverages(t *testing.T) {
	const decay, steps = 0.75, 4
	tr := open(t, testConfig(t, metrix.LevelEmbed, func(c *Config) {
		c.Average = decay
		c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 8, Norm: "batch"})
	}))
	require.NotEmpty(t, tr.blocks.Buffers, "the model must have statistics")
	place := places(t, testShards)[0]
	now := func() []float32 { return slices.Concat(tr.blocks.Weights, tr.blocks.Buffers) }
	want := now()
	require.NoError(t, tr.Averaged(0, func() error {
		require.Equal(t, want, now(), "nothing to average yet")
		return nil
	}))
	for i := range steps {
		_, err := tr.Step(t.Context(), place, batch(place, run.Step(i)))
		require.NoError(t, err)
		for k, v := range now() {
			want[k] = decay*want[k] + (1-decay)*v
		}
	}
	last := now()
	require.NoError(t, tr.Averaged(steps, func() error {
		require.InDeltaSlice(t, want, now(), 1e-6)
		require.NotEqual(t, last, now())
		return tr.Averaged(steps, func() error {
			require.InDeltaSlice(t, want, now(), 1e-6, "once is enough")
			return nil
		})
	}))
	require.Equal(t, last, now())
}

// With its warm-up, even a slow EMA has all but forgotten the initial weights after a few steps.
func TestTheEMAWarmsUp(t *testing.T) {
	tr := open(t, testConfig(t, metrix.LevelNone, func(c *Config) { c.Average, c.AverageWarmup = 0.999, true }))
	place := places(t, testShards)[0]
	want := slices.Clone(tr.blocks.Weights)
	for i, decay := range []float32{1.0 / 10, 2.0 / 11, 3.0 / 12} {
		_, err := tr.Step(t.Context(), place, batch(place, run.Step(i)))
		require.NoError(t, err)
		for k, v := range tr.blocks.Weights {
			want[k] = decay*want[k] + (1-decay)*v
		}
	}
	require.InDeltaSlice(t, want, tr.average.values[:len(want)], 1e-6)
	require.Equal(t, 0.999, tr.averageDecay(10_000))
}

// The average is the one of timm, as bench/peers/optim_golden.py has recorded it.
func TestAveragesMatchTimm(t *testing.T) {
	src, err := os.ReadFile("../../../optim/testdata/pytorch.json")
	require.NoError(t, err)
	var g struct {
		Start    []float32
		Cases    []struct{ Params [][]float32 }
		Decay    float64
		Averages [][]float32 // averages of the first case's weights, by step
	}
	require.NoError(t, json.Unmarshal(src, &g))
	require.NotEmpty(t, g.Averages)
	average := slices.Clone(g.Start)
	for step, want := range g.Averages {
		updateEMA(average, g.Cases[0].Params[step], g.Decay, 2)
		require.InDeltaSlice(t, want, average, 1e-6, "step %d", step)
	}
}
