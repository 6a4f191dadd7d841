package xla

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/model"
)

// XLA and NCCL can deadlock otherwise.
func TestNoCollectiveOverlapsAFirstRun(t *testing.T) {
	x := newIdleRun(t, 4, "sop/metrix_8gpu model.arch=resnet18 data.size=32 batch.classes=32 batch.shards=4")
	tape, err := x.trainer.Replica().Forward(engine.Input{Floats: make([]float32, x.pixels)}, 1, engine.Forward{Mode: engine.Eval})
	require.NoError(t, err, "an evaluation compiles in the middle of the run")
	tape.Release()
	x.step(t)
	collectives := 0
	for _, p := range x.programs {
		if p.collective {
			collectives++
		}
	}
	require.Greater(t, collectives, 2)
	require.Zero(t, x.overlaps)
}

// Blocks of cached features have any size up to 32.
func TestFeatureExtractionCompilesOnce(t *testing.T) {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4})
	require.NoError(t, err)
	plugin, e := newIdle(t, 2, 80, engine.F32, m.Dim)
	blocks := engine.NewBlocks(m, 0)
	blocks.Train(nil, 0)
	r, err := e.Open(engine.Config{Network: m, Blocks: blocks, Threads: 1, Training: &engine.Training{Shards: 1}})
	require.NoError(t, err)
	defer func() { require.NoError(t, r.Close()) }()
	for _, n := range []int{7, 32, 19} {
		tape, err := r.Forward(engine.Input{Floats: make([]float32, n*m.Input.Size())}, n, engine.Forward{Mode: engine.Frozen, Maps: true})
		require.NoError(t, err)
		require.Len(t, tape.Maps(), n*m.Features.Size())
		tape.Release()
	}
	require.Len(t, plugin.programs, 2, "trunk and head")
}

// A T4 has 15 GiB and no bf16.
func TestActivationsThatDoNotFitAreRecomputedOrRefused(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	mostRuns := func(gib int, recipe string) (most int) { // the most runs of any program of the backbone
		x := openIdleRun(t, 1, gib, false, recipe)
		x.step(t)
		for _, p := range x.programs {
			if strings.Contains(p.text, "stablehlo.convolution") {
				most = max(most, p.runs)
			}
		}
		return most
	}
	require.Equal(t, 2, mostRuns(80, "cub/multi_similarity_metrix_input"), "clean and mixed images")
	require.Equal(t, 4, mostRuns(15, "cub/multi_similarity_metrix_input"), "both again")
	require.Equal(t, 1, mostRuns(15, "cub/multi_similarity_baseline"))

	const large = "cub/multi_similarity_baseline batch.images=10 batch.shards=1"
	x := openIdleRun(t, 1, 15, false, large)
	_, err := x.trainer.Step(t.Context(), x.place, &x.batch)
	require.True(t, usererror.Is(err), "it is not tried again: %v", err)
	require.Empty(t, x.programs)
	remedy := microSetting.FindString(err.Error())
	require.Equal(t, 3, mostRuns(15, "cub/multi_similarity_baseline batch.images=10 "+remedy), "two micro-batches, and the first again")
}

func TestOutOfMemoryIsTriedAgainOnlyBelowTheLimit(t *testing.T) {
	figure := func(i int) int64 { return map[int]int64{poolBytes: 15 << 30, limitBytes: 16 << 30}[i] }
	err := advise(&Error{"Out of memory while trying to allocate 1.25GiB."}, figure, 0)
	require.True(t, usererror.Is(err))
	require.ErrorContains(t, err, "batch.micro")
	require.ErrorAs(t, err, new(*Error))

	err = advise(&Error{"Failed to allocate request for 306.25MiB"}, figure, 0)
	require.False(t, usererror.Is(err), "the other workers continue")
	require.ErrorContains(t, err, "holds only 15.0 GiB; stop other processes")

	err = advise(&Error{"Out of memory while trying to allocate 1.25GiB."}, figure, 6<<30)
	require.False(t, usererror.Is(err), "an empty GPU would have had the room")
	require.ErrorContains(t, err, "other processes hold 6.00 GiB")
	require.True(t, usererror.Is(advise(&Error{"Out of memory while trying to allocate 8GiB."}, figure, 6<<30)))
	require.EqualError(t, advise(&Error{"CUDA_ERROR_ILLEGAL_ADDRESS"}, figure, 0), "CUDA_ERROR_ILLEGAL_ADDRESS")
}

func FuzzRequestedBytes(f *testing.F) {
	f.Add("306.25MiB.")
	f.Add("1.2.3T")
	f.Fuzz(func(t *testing.T, size string) {
		bytes, failed := requestedBytes("Out of memory while trying to allocate " + size)
		require.True(t, failed)
		require.GreaterOrEqual(t, bytes, 0.0)
	})
}
