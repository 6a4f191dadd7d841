package gorgonia

import (
	"os"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// With gonum's products the engine computes the same as with a native library.
func TestPureGoAgrees(t *testing.T) {
	if newLibrary().blas.native == nil {
		t.Skip("no native BLAS on this machine: all tests have run with gonum's")
	}
	pure := newLibrary()
	pure.blas = BLAS{}
	for _, spec := range []model.Spec{{Arch: "conv4", Side: 17, Dim: 6, Width: 8, Norm: "batch"}, {Arch: "resnet18", Side: 64, Dim: 5, Width: 8}} {
		m, err := model.Build(spec)
		require.NoError(t, err)
		want, got := step(t, newLibrary(), m), step(t, pure, m)
		assert.InDeltaSlice(t, want.Grads, got.Grads, 2e-3)
		assert.InDeltaSlice(t, want.BufferSums, got.BufferSums, 1e-4)
	}
}

// step runs one forward and backward of both stages and returns the memory.
func step(t testing.TB, l *library, m *model.Network) *host.Memory {
	const n = 3
	net, mem := open(t, l, m)
	r := random.Of(1, random.Test)
	backbone, err := net.Forward(model.Backbone, engine.Train, noise(r, n*m.Input.Size()), n)
	require.NoError(t, err)
	head, err := net.Forward(model.Head, engine.Train, backbone.Out(), n)
	require.NoError(t, err)
	dMaps, err := net.Backward(head, noise(r, n*m.Dim), nil)
	require.NoError(t, err)
	_, err = net.Backward(backbone, dMaps, nil)
	require.NoError(t, err)
	return mem
}

func noise(r *random.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.Norm())
	}
	return x
}
