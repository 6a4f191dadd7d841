//go:build gpu

package cuda

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/metrix"
)

// failing asks the emulator to fail from now until the end of the test.
func failing(t *testing.T, how string) {
	t.Helper()
	if !emulated() {
		t.Skip("a real card does not fail on request: this needs the emulator, see 'make gpu-test'")
	}
	t.Setenv("METRIX_EMULATOR_FAIL", how)
}

func TestWhatIsMissingIsNamed(t *testing.T) {
	for how, want := range map[string]string{
		"nodevice":  "cuda: the NVIDIA driver sees no card",
		"olddriver": "cuda: the NVIDIA driver serves CUDA 11.4: update it to version 525 or newer",
		"cudnn":     "starting cuDNN",
	} {
		t.Run(how, func(t *testing.T) {
			failing(t, how)
			_, err := Find(engine.F32, 0)
			assert.ErrorContains(t, err, want)
			assert.NotZero(t, FailureOf(err))
		})
	}
	t.Run("old cuDNN", func(t *testing.T) {
		failing(t, "")
		t.Setenv("METRIX_EMULATOR_CUDNN", "8004")
		_, err := Find(engine.F32, 0)
		assert.ErrorContains(t, err, "is too old: install version 8.1 or newer")
	})
	t.Run("old card", func(t *testing.T) {
		failing(t, "")
		t.Setenv("METRIX_EMULATOR_CAPABILITY", "75")
		_, err := Find(engine.F32, 0)
		assert.ErrorContains(t, err, "is too old: this engine needs compute capability 8.0 (Ampere) or newer")
	})
	t.Run("a cuBLAS that corrupts the card's results", func(t *testing.T) {
		failing(t, "")
		t.Setenv("METRIX_EMULATOR_CAPABILITY", "100")
		_, err := Find(engine.F32, 0)
		assert.ErrorIs(t, err, gpudriver.ErrCorrupts)
		assert.ErrorContains(t, err, "make install-gpu CUDA=13")
	})
}

// A call that the card has no memory for is refused in a sentence; smaller ones go on.
func TestOutOfMemory(t *testing.T) {
	e, m := available(t, engine.F32), small(t)
	r := enginetest.NewTrainer(t, e, m, 4, 2, metrix.Mix{})
	step := func(n int) error {
		tape, err := r.Forward(engine.Input{Floats: noise(n * m.Input.Size())}, n, engine.Forward{})
		if err != nil {
			return err
		}
		_, err = r.Backward(tape, noise(n*m.Dim), engine.Backward{})
		return err
	}
	require.NoError(t, step(2))
	failing(t, "oom:"+strconv.Itoa(48<<20))
	err := step(512)
	require.Error(t, err)
	assert.Equal(t, OutOfMemory, FailureOf(err))
	assert.ErrorContains(t, err, "is out of memory: asking for")
	assert.ErrorContains(t, err, "use fewer rows in a call (smaller shards), bf16, or end other programs on the card")
	require.NoError(t, step(2))

	t.Setenv("METRIX_EMULATOR_FAIL", "oom:1")
	_, err = e.Open(engine.Config{Network: m, Blocks: r.Blocks, Threads: 1})
	assert.Equal(t, OutOfMemory, FailureOf(err))
}

// The GPU's context is released whichever step of opening fails, and also if it can no longer be entered at the end.
func TestFailuresReleaseTheContext(t *testing.T) {
	references := func() int { return emulatorCount(t, "metrixEmulatorReferences") }
	for _, how := range []string{"context", "cudnn"} {
		t.Run("open/"+how, func(t *testing.T) {
			failing(t, how)
			before := references()
			_, err := Find(engine.F32, 0)
			require.Error(t, err)
			assert.Equal(t, before, references())
		})
	}
	t.Run("close", func(t *testing.T) {
		failing(t, "")
		before := references()
		e, err := Find(engine.F32, 0)
		require.NoError(t, err)
		require.Equal(t, before+1, references())
		failing(t, "context")
		for range 2 {
			require.NoError(t, e.(*Engine).Close())
			assert.Equal(t, before, references())
		}
	})
}

// A failure while cuDNN's workspace is sized or allocated changes no later result.
func TestWorkspaceAfterAFailure(t *testing.T) {
	failing(t, "")
	e, m := available(t, engine.F32), small(t)
	embed := func(r engine.Replica, n int) ([]float32, error) {
		tape, err := r.Forward(engine.Input{Floats: noise(n * m.Input.Size())}, n, engine.Forward{Mode: engine.Eval})
		if err != nil {
			return nil, err
		}
		defer tape.Release()
		return tape.Embeddings(), nil
	}
	t.Run("a program that ran before a larger workspace was refused", func(t *testing.T) {
		r := enginetest.NewTrainer(t, e, m, 4, 1, metrix.Mix{})
		want, err := embed(r, 2)
		require.NoError(t, err)
		failing(t, "workspace:"+strconv.Itoa(1<<40))
		_, err = embed(r, 3)
		require.Equal(t, OutOfMemory, FailureOf(err))
		failing(t, "")
		got, err := embed(r, 2)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	})
	t.Run("a program whose workspace could not be sized", func(t *testing.T) {
		r := enginetest.NewTrainer(t, e, m, 4, 1, metrix.Mix{})
		failing(t, "workspacesize")
		_, err := embed(r, 4)
		require.ErrorContains(t, err, "asking for a workspace")
		failing(t, "")
		_, err = embed(r, 4)
		require.NoError(t, err)
	})
}

// A card that is lost is lost for good, and says so; closing is still possible.
func TestLostDevice(t *testing.T) {
	failing(t, "")
	e, err := Find(engine.F32, 0)
	require.NoError(t, err)
	m := small(t)
	r := enginetest.NewTrainer(t, e, m, 4, 1, metrix.Mix{})
	x := engine.Input{Floats: noise(2 * m.Input.Size())}
	tape, err := r.Forward(x, 2, engine.Forward{})
	require.NoError(t, err)

	t.Setenv("METRIX_EMULATOR_FAIL", "xid:1")
	_, err = r.Backward(tape, noise(2*m.Dim), engine.Backward{})
	assert.Equal(t, Lost, FailureOf(err))
	assert.ErrorContains(t, err, "is lost")
	assert.ErrorContains(t, err, "look for Xid in the kernel's log (dmesg)")
	t.Setenv("METRIX_EMULATOR_FAIL", "")
	_, err = r.Forward(x, 2, engine.Forward{})
	assert.Equal(t, Lost, FailureOf(err))
	_, err = e.Open(engine.Config{Network: m, Blocks: r.Blocks, Threads: 1})
	assert.Equal(t, Lost, FailureOf(err))
	require.NoError(t, r.Close())
	require.NoError(t, e.(*Engine).Close())
}
