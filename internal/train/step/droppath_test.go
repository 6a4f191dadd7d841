package step

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// droppingStep is as much of a step as stochastic depth needs.
func droppingStep(seed, at int, drops ...float64) *step {
	return &step{Trainer: &Trainer{cfg: Config{Seed: uint64(seed), Network: &model.Network{Drops: drops}}}, batch: &Batch{Step: run.Step(at)}}
}

func TestStochasticDepthDropsWithItsProbabilityAndKeepsTheMean(t *testing.T) {
	const rows = 4000
	drops, scales := []float64{0, 0.2, 0.75}, []float32{1, 1.25, 4}
	mask := droppingStep(1, 0, drops...).keepFactors(0, rows)
	require.Len(t, mask, len(drops)*rows)
	for branch, p := range drops {
		counts := map[float32]int{}
		for _, factor := range mask[branch*rows:][:rows] {
			counts[factor]++
		}
		require.Equal(t, rows, counts[0]+counts[scales[branch]], "branch %d has the factors %v", branch, counts)
		require.InDelta(t, p, float64(counts[0])/rows, 0.03, "branch %d", branch)
	}
}

func TestStochasticDepthDependsOnEachOfItsKeys(t *testing.T) {
	drops := make([]float64, 64)
	for i := range drops {
		drops[i] = 0.5
	}
	testenv.DependsOnEachKey(t, "seed step row", func(k map[string]int) any {
		return droppingStep(k["seed"], k["step"], drops...).keepFactors(k["row"], 1)
	})

	s := droppingStep(1, 2, 0.5)
	s.place = &Place{lo: 64, shardRows: 32}
	require.Equal(t, s.keepFactors(0, 128)[96:], s.keepShard(1), "a row has one mask, whoever computes it")
}
