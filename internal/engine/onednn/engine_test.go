package onednn

import (
	"os"
	"runtime"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// available returns the engine, or skips the test where oneDNN is not installed or does without bfloat16.
func available(t testing.TB, p engine.Precision) engine.Engine {
	t.Helper()
	e, err := Find(p)
	if err != nil {
		t.Skip(err)
	}
	return e
}

// TestManyStepsKeepTheirSize takes 300 steps and compares the process's memory, most of which is not
// Go's, and its goroutines with those after the first.
func TestManyStepsKeepTheirSize(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	e := available(t, engine.F32)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 32, Dim: 16, Norm: "batch", Width: 16})
	require.NoError(t, err)
	tr := enginetest.NewTrainer(t, e, m, 16, 2, metrix.Mix{})
	x := noise(16 * m.Input.Size())
	const warm = 30
	var size float64
	var goroutines int
	for i := range 300 {
		tr.Calls = 1 << (i % 3)
		tr.Step(t, x, 1e-3)
		if i == warm {
			runtime.GC()
			size, goroutines = memoryMiB("VmRSS"), runtime.NumGoroutine()
		}
	}
	runtime.GC()
	if after := memoryMiB("VmRSS"); !enginetest.UnderRace { // the detector's own memory grows
		assert.Less(t, after, size+16, "MiB resident")
	}
	assert.LessOrEqual(t, runtime.NumGoroutine(), goroutines)
}

// The way back ends at the first layer that is trained: before it, no gradient has a convolution for more than one row.
func TestFrozenLayersTakeNoBackward(t *testing.T) {
	e := available(t, engine.F32).(*opener)
	m, err := model.Build(model.Spec{Arch: "resnet18", Side: 64, Dim: 16, Width: 16})
	require.NoError(t, err)
	end, err := model.Spec{Arch: "resnet18", Side: 64, Dim: 16, Width: 16}.End("layer2")
	require.NoError(t, err)
	m = m.Freeze(func(p model.Param) bool { return p.Offset < end })
	b := engine.NewBlocks(m, 0)
	m.Init(b.Weights, b.Buffers, 1)
	mem := &host.Memory{Params: b.Weights, Grads: make([]float32, len(b.Weights)), Buffers: b.Buffers, BufferSums: make([]float32, len(b.Buffers)), Version: &b.Version}
	opened, err := e.openNetwork(m, mem, 1)
	require.NoError(t, err)
	defer func() { require.NoError(t, opened.Close()) }()
	const rows = 16
	tape, err := opened.Forward(model.Backbone, engine.Train, noise(rows*m.Input.Size()), rows)
	require.NoError(t, err)
	_, err = opened.Backward(tape, noise(rows*m.Features.Size()), nil)
	require.NoError(t, err)
	for _, c := range opened.(*network).convs {
		if m.Params[c.w].Stage == model.Head {
			continue
		}
		trained := !m.Params[c.w].Frozen
		require.Equal(t, trained, len(c.primitives[backwardWeights]) > 1, c.name)
		if !trained {
			require.LessOrEqual(t, len(c.primitives[backwardData]), 1, c.name)
		}
	}
}
