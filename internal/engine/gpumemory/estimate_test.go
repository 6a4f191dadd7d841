package gpumemory

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

// vitL trains 64 images in one shard.
func vitL(t *testing.T, side int) Run {
	n, err := model.Build(model.Spec{Arch: "vit_l14", Side: side, Dim: 768})
	require.NoError(t, err)
	return Run{Network: n, BF16: true, Moments: 2, GPUs: 1, Batch: Batch{Rows: 64, Shards: 1, Classes: 16, ClassRows: 4}}
}

func TestBytesForAWeight(t *testing.T) {
	for name, c := range map[string]struct {
		bytes float64
		edit  func(*Run)
	}{
		"one shard, with the weights in bf16": {18, func(*Run) {}},
		"EMA":                                 {22, func(r *Run) { r.EMA = true }},
		"SGD":                                 {14, func(r *Run) { r.Moments = 1 }},
		"exact sums":                          {22, func(r *Run) { r.Shards = 2 }},
		"several GPUs":                        {24, func(r *Run) { r.GPUs = 8 }},
		"clipped":                             {24, func(r *Run) { r.Shards, r.ClipNorm = 2, true }},
		"wire of a byte":                      {28, func(r *Run) { r.Shards, r.ThroughHost, r.ByteWire = 2, true, true }},
		"frozen": {6, func(r *Run) {
			r.Network = r.Network.Freeze(func(p model.Param) bool { return p.Stage == model.Backbone })
		}},
	} {
		r := vitL(t, 28)
		r.Rows = 4
		c.edit(&r)
		require.InDelta(t, c.bytes+0.6, float64(r.Bytes())/float64(r.Network.NumParams()), 0.6, name)
	}
}

func TestTheLargestMicroBatchThatFits(t *testing.T) {
	l4 := CommonCards()[0].Limit
	r := vitL(t, 224)
	_, fits := r.Within(l4)
	require.False(t, fits)
	require.Equal(t, 32, r.Micro(l4))
	require.Zero(t, r.Micro(l4/4), "the weights alone are too many")
	require.GreaterOrEqual(t, vitL(t, 336).Micro(l4), 8)
	r.Classes, r.Unlabelled = 15, 4
	require.Zero(t, r.Micro(l4), "no number of shards divides both")
}

func TestActivationsAndThenImagesMakeRoom(t *testing.T) {
	for shards, want := range map[int][2]bool{1: {}, 2: {true, false}, 100: {true, true}} {
		r := vitL(t, 224)
		r.Rows, r.Shards = 32, shards
		placed, fits := r.Within(CommonCards()[0].Limit)
		require.True(t, fits)
		require.Equal(t, want, [2]bool{placed.Recompute, placed.ImagesOnHost}, "%d shards", shards)
	}
}

func TestSeveralGPUsLeaveRoomForNCCL(t *testing.T) {
	require.EqualValues(t, 9<<30, Run{GPUs: 1}.Usable(10<<30))
	require.EqualValues(t, 8<<30, Run{GPUs: 2}.Usable(10<<30))

	run := vitL(t, 224)
	run.GPUs = 2
	limit := run.Bytes()*10/9 + 1<<20
	_, fits := run.Within(limit)
	require.False(t, fits)
	require.True(t, run.FitsButForNCCL(limit))
	require.False(t, run.FitsButForNCCL(run.Bytes()))
}

func TestFraction(t *testing.T) {
	for text, want := range map[string]float64{"": 0.95, ".50": 0.5, "1": 1, "0": 0, "50": 0, "NaN": 0, "half": 0} {
		t.Setenv(envFraction, text)
		got, err := Fraction()
		require.Equal(t, want, got, text)
		require.Equal(t, want == 0, err != nil, text)
	}
}

func TestGroupedNegativesAreCounted(t *testing.T) {
	r := vitL(t, 28)
	r.Classes = 104
	plain := r.BatchBytes()
	r.GroupClasses = 80
	require.Equal(t, plain, r.BatchBytes(), "one group")
	r.GroupClasses = 20
	require.Equal(t, int64(64*((1+5)*4*pairBytes+5*groupBytes)), r.BatchBytes()-plain, "five groups of 21 classes have one class of padding, and the positives five times")
}
