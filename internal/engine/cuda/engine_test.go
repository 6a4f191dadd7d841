//go:build gpu

package cuda

import (
	"os"
	"testing"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// emulated says whether NVIDIA's libraries are the emulator's, see 'make gpu-test'.
func emulated() bool { return os.Getenv("METRIX_CUDA_EMULATED") != "" }

// available returns the engine, or skips the test where there is no card, emulated or not. In the end it checks
// that the test's replicas have left nothing on the card.
func available(t testing.TB, p engine.Precision) *Engine {
	t.Helper()
	found, err := Find(p, 0)
	if FailureOf(err) == Unavailable && !emulated() {
		t.Skip(err)
	}
	require.NoError(t, err)
	e, before := found.(*Engine), allocated(t)
	t.Cleanup(func() {
		assert.Equal(t, before, allocated(t), "pieces of device memory that nobody has given back")
		require.NoError(t, e.Close())
	})
	return e
}

// allocated counts the pieces of device memory, where the emulator counts them.
func allocated(t testing.TB) int { return emulatorCount(t, "metrixEmulatorBlocks") }

// emulatorCount calls one of the emulator's counting functions. It returns 0 on a real GPU.
func emulatorCount(t testing.TB, function string) int {
	if !emulated() {
		return 0
	}
	handle, err := purego.Dlopen("libcuda.so.1", purego.RTLD_NOW)
	require.NoError(t, err)
	address, err := purego.Dlsym(handle, function)
	require.NoError(t, err)
	count, _, _ := purego.SyscallN(address)
	return int(int32(count))
}

func noise(n int) []float32 {
	r := random.Of(5, random.Test)
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.Norm())
	}
	return x
}

func small(t testing.TB) *model.Network {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 16, Norm: "batch", Width: 16})
	require.NoError(t, err)
	return m
}

func TestRefusals(t *testing.T) {
	available(t, engine.F32)
	_, err := Find("half", 0)
	assert.ErrorContains(t, err, "there is no precision half")
	_, err = Find(engine.F32, 99)
	assert.ErrorContains(t, err, "there is no GPU 99 among the")
}

// Many forwards of changing numbers of rows take no more memory than the first dozen.
func TestManyCallsKeepTheirSize(t *testing.T) {
	m := small(t)
	r := enginetest.NewTrainer(t, available(t, engine.F32), m, 4, 2, metrix.Mix{})
	settled := 0
	for i := range 150 {
		n := 1 << (i % 3)
		tape, err := r.Forward(engine.Input{Floats: noise(n * m.Input.Size())}, n, engine.Forward{})
		require.NoError(t, err)
		_, err = r.Backward(tape, noise(n*m.Dim), engine.Backward{})
		require.NoError(t, err)
		if i == 12 {
			settled = allocated(t)
		}
	}
	assert.Equal(t, settled, allocated(t))
}

// Replicas that are closed while tapes are alive leave nothing behind, and their tapes do no harm.
func TestCloseTakesTapesAlong(t *testing.T) {
	e, m := available(t, engine.F32), small(t)
	before := allocated(t)
	r := enginetest.NewTrainer(t, e, m, 4, 1, metrix.Mix{})
	tape, err := r.Forward(engine.Input{Floats: noise(2 * m.Input.Size())}, 2, engine.Forward{})
	require.NoError(t, err)
	require.NoError(t, r.Close())
	assert.Equal(t, before, allocated(t))
	_, err = r.Backward(tape, noise(2*m.Dim), engine.Backward{})
	assert.ErrorIs(t, err, errClosed)
	tape.Release()
	_, err = r.Forward(engine.Input{Floats: noise(m.Input.Size())}, 1, engine.Forward{})
	assert.ErrorIs(t, err, errClosed)
}

// The loss of a run matches the loss of the engine gorgonia, step by step.
func TestLossFollowsGorgonia(t *testing.T) {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 16, Norm: "batch", Width: 8})
	require.NoError(t, err)
	const batch, steps = 8, 200
	mix := metrix.Mix{Weight: 0.4, Lambda: 0.6, Pairs: metrix.PositiveNegative}
	x := noise(batch * m.Input.Size())
	want := enginetest.NewTrainer(t, gorgonia.New(), m, batch, 1, mix)
	f32, bf16 := available(t, engine.F32), available(t, engine.BF16)
	single, half := enginetest.NewTrainer(t, f32, m, batch, 2, mix), enginetest.NewTrainer(t, bf16, m, batch, 2, mix)
	for i := range steps {
		loss := want.Step(t, x, 1e-3)
		a, b := single.Step(t, x, 1e-3), half.Step(t, x, 1e-3)
		if i%20 == 0 {
			t.Logf("step %d: loss %.5f, f32 %.5f, bf16 %.5f", i, loss, a, b)
		}
		require.InEpsilon(t, loss, a, 1e-3, "step %d, f32", i)
		require.InEpsilon(t, loss, b, 2e-2, "step %d, bf16", i)
	}
}
