package worker

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/optim"
)

// partlyTrained returns a trainer with frozen layers, whose other weights have moments.
func partlyTrained(t *testing.T) *trainer {
	tr := newTestTrainer(t, t.TempDir(), frozenLayers)
	s := stateOf(t, tr)
	require.NoError(t, s.Optimizer.Step(s.Params, slices.Clone(s.Params), 0.1, optim.Range{Hi: len(s.Params)}))
	tr.step = 1
	return tr
}

const frozenLayers = "model.frozen=conv3"

func TestCheckpointsWithAndWithoutFrozenMoments(t *testing.T) {
	t.Parallel()
	tr := partlyTrained(t)
	want := stateOf(t, tr)
	m, files, err := checkpoint.Load(store(t, tr, 1))
	require.NoError(t, err)
	require.Less(t, m.Files["optimizer.safetensors"].Bytes, 3*m.Files["model.safetensors"].Bytes/2)

	earlier := t.TempDir()
	files[optimizerFile] = nil
	for _, whole := range want.Optimizer.State() {
		files[optimizerFile] = append(files[optimizerFile], flatTensor(whole.Name, whole.Data))
	}
	_, err = checkpoint.Save(rundir.Checkpoints(earlier), m, files, 1)
	require.NoError(t, err)
	for _, out := range []string{tr.cfg.Out, earlier} {
		resumed := newTestTrainer(t, out, frozenLayers)
		require.NoError(t, resumed.restore(t.Context()))
		require.Equal(t, want.Blocks(), stateOf(t, resumed).Blocks())
	}
}

func TestACheckpointWithoutTheStateOfClippingIsRestored(t *testing.T) {
	t.Parallel()
	set := []string{"train.wire=byte", "optimizer.clip_norm=1"}
	tr := newTestTrainer(t, t.TempDir(), set...)
	tr.step = 1
	want := stateOf(t, tr)
	require.NotEmpty(t, want.Clipping)
	m, files, err := checkpoint.Load(store(t, tr, 1))
	require.NoError(t, err)
	files[optimizerFile] = slices.DeleteFunc(files[optimizerFile], func(t checkpoint.Tensor) bool { return t.Name == clippingName })
	earlier := t.TempDir()
	_, err = checkpoint.Save(rundir.Checkpoints(earlier), m, files, 1)
	require.NoError(t, err)

	resumed := newTestTrainer(t, earlier, set...)
	require.NoError(t, resumed.restore(t.Context()))
	require.EqualValues(t, 1, resumed.step)
	require.Equal(t, want.Blocks(), stateOf(t, resumed).Blocks())
}

func TestAJoinCarriesNoFrozenMoments(t *testing.T) {
	t.Parallel()
	ahead, joining := partlyTrained(t), newTestTrainer(t, t.TempDir(), frozenLayers)
	rings := meetAll(t, ahead, joining)
	want := stateOf(t, ahead)
	require.Equal(t, want.Blocks(), stateOf(t, joining).Blocks())
	require.Less(t, int(rings[0].Stats().BytesSent), 4*len(slices.Concat(want.Blocks()...)))
}
