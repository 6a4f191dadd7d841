package kernels_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/model"
)

// pass is what the reference engine makes of layers: rows are CHW.
type pass struct {
	params, buffers            []float32
	out, dIn, grads, bufferSum []float32
}

// reference runs layers as the head of a network, forward and backward.
func reference(t *testing.T, layers []model.Layer, shape model.Shape, mode engine.Mode, x, dOut []float32, n int) pass {
	t.Helper()
	m, err := model.Assemble("layers", shape, layers, []model.Layer{&model.AvgMaxPool{}})
	require.NoError(t, err)
	m.Backbone, m.Head, m.Features = nil, layers, shape // where the gradient with respect to the input is given
	for _, views := range [][]model.Param{m.Params, m.Buffers} {
		for i := range views {
			views[i].Stage = model.Head
		}
	}
	b := engine.NewBlocks(m, 0)
	copy(b.Weights, noise(11, m.NumParams()))
	for i, v := range noise(12, m.NumBuffers()) { // variances are positive
		b.Buffers[i] = v*v + 0.1
	}
	b.Train(nil, 0)
	r, err := gorgonia.New().Open(engine.Config{Network: m, Blocks: b, Threads: 1, Training: &engine.Training{Shards: 1}})
	require.NoError(t, err)
	require.NoError(t, r.Begin(1))
	tape, err := r.Forward(engine.Input{Floats: x}, n, engine.Forward{Mode: mode})
	require.NoError(t, err)
	p := pass{params: b.Weights, buffers: b.Buffers, out: slices.Clone(tape.Embeddings())}
	p.dIn, err = r.Backward(tape, dOut, engine.Backward{Stages: engine.HeadOnly, Whole: true})
	require.NoError(t, err)
	require.NoError(t, r.Reduce(b.Rest(), nil))
	p.grads, p.bufferSum = b.Head.Of(b.Sums), b.Statistics.Of(b.Sums)
	return p
}

// toNHWC and toCHW change the layout of n rows of c channels.
func toNHWC(x []float32, c, n int) []float32 {
	y, area := make([]float32, len(x)), len(x)/(c*n)
	for i := range n {
		for k := range c {
			for p := range area {
				y[(i*area+p)*c+k] = x[(i*c+k)*area+p]
			}
		}
	}
	return y
}

func toCHW(y []float32, c, n int) []float32 {
	x, area := make([]float32, len(y)), len(y)/(c*n)
	for i := range n {
		for k := range c {
			for p := range area {
				x[(i*c+k)*area+p] = y[(i*area+p)*c+k]
			}
		}
	}
	return x
}
