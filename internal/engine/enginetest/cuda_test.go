//go:build gpu

package enginetest

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda"
)

// emulated says whether NVIDIA's libraries are the emulator's, see 'make gpu-test'.
func emulated() bool { return os.Getenv("METRIX_CUDA_EMULATED") != "" }

// onCUDA returns the engine, or skips the test where there is no card, emulated or not.
func onCUDA(t *testing.T, p engine.Precision) engine.Engine {
	t.Helper()
	e, err := cuda.Find(p, 0)
	if cuda.FailureOf(err) == cuda.Unavailable && !emulated() {
		t.Skip(err)
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

// An emulated card works as late as it may: what is not waited for is not there. In bfloat16 it works at once. It is slow,
// and so goes through fewer networks.
func TestCUDA(t *testing.T) {
	t.Setenv("METRIX_EMULATOR_ORDER", "late")
	e, most := onCUDA(t, engine.F32), single()
	most.Compiles = emulated()
	conformToTable(t, e)
	conform(t, e, most)
	conformInShort(t, e)
	if emulated() {
		gradientsOfResNet(t, e)
		return
	}
	stepsOfResNet(t, e)
}

func TestCUDAInTF32(t *testing.T) {
	if emulated() {
		t.Skip("the emulator does not round factors to 10 bits")
	}
	conform(t, onCUDA(t, engine.TF32), tolerance{Output: 5e-3, Gradient: 1})
}

// Networks with decisions are held to the size of the true gradients, as with oneDNN.
func TestCUDAInBF16(t *testing.T) {
	e := onCUDA(t, engine.BF16)
	conformSmoothly(t, e, 2e-2)
	if emulated() {
		conformExactly(t, e)
		return
	}
	conform(t, e, tolerance{Output: 5e-2, Gradient: 1})
}
