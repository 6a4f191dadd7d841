package gorgonia

import (
	"errors"
	"slices"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	gg "gorgonia.org/gorgonia"
)

// A layer written in Gorgonia's own operations gives what the engine's own kernel gives, shared
// weights and a use of its input in two places included.
func TestCustomAgreesWithOwnKernels(t *testing.T) {
	in := model.Shape{C: 6, H: 1, W: 1}
	own, err := model.Assemble("own", in, nil, []model.Layer{
		&model.Residual{Name: "r", Main: []model.Layer{&model.Linear{Name: "l", In: 6, Out: 6}, &model.ReLU{}}},
	})
	require.NoError(t, err)
	custom, err := model.Assemble("custom", in, nil, []model.Layer{
		&model.External{Name: "l", Params: []model.Declared{{Name: "weight", Shape: []int{6, 6}, Start: model.Kaiming}}, Out: in},
	})
	require.NoError(t, err)
	build := func(input *gg.Node, params nodes, _ engine.Mode) (*gg.Node, error) {
		x := gg.Must(gg.Reshape(input, []int{input.Shape()[0], 6}))
		h := gg.Must(gg.Mul(x, gg.Must(gg.Transpose(params["weight"]))))
		return gg.Add(gg.Must(gg.Rectify(h)), x)
	}
	l := newLibrary()
	l.custom["l"] = build
	const n = 5
	r := random.Of(4, random.Test)
	x, d := noise(r, n*6), noise(r, n*6)
	for range 2 { // the second pass reuses the graph
		wantOut, wantIn, want := customStep(t, l, own, x, d)
		out, dIn, got := customStep(t, l, custom, x, d)
		assert.InDeltaSlice(t, wantOut, out, 1e-6)
		assert.InDeltaSlice(t, wantIn, dIn, 1e-6)
		assert.InDeltaSlice(t, want, got, 1e-5)
	}
}

// nodes are the parameters of a layer by their names.
type nodes = map[string]*gg.Node

// customStep runs the head twice with the same input in one opened network and returns the sum of
// gradients.
func customStep(t *testing.T, l *library, m *model.Network, x, d []float32) (out, dIn, grads []float32) {
	net, mem := open(t, l, m)
	params := slices.Clone(mem.Params)
	for range 2 {
		tape, err := net.Forward(model.Head, engine.Train, x, len(x)/6)
		require.NoError(t, err)
		out = slices.Clone(tape.Out())
		var calls int
		dIn, err = net.Backward(tape, d, func(lo, hi int) { calls++ })
		require.NoError(t, err)
		assert.Equal(t, 1, calls)
		dIn = slices.Clone(dIn)
	}
	assert.Equal(t, params, mem.Params, "the graph must not write to the parameters")
	return out, dIn, mem.Grads
}

func TestCustomErrors(t *testing.T) {
	in := model.Shape{C: 6, H: 1, W: 1}
	m, err := model.Assemble("custom", in, []model.Layer{
		&model.External{Name: "l", Params: []model.Declared{{Name: "w", Shape: []int{6, 6}}}, Out: in},
	}, []model.Layer{&model.L2Norm{}})
	require.NoError(t, err)
	_, err = New().Open(engine.Config{Network: m, Blocks: engine.NewBlocks(m, 0), Threads: 1})
	assert.ErrorContains(t, err, `layer l is external: say what it computes with gorgonia.Register("l", ...)`)

	for want, build := range map[string]Builder{
		"layer l: no idea":                   func(*gg.Node, nodes, engine.Mode) (*gg.Node, error) { return nil, errors.New("no idea") },
		"must return 2 rows of 6x1x1":        func(*gg.Node, nodes, engine.Mode) (*gg.Node, error) { return nil, nil },
		"parameter w of layer l is not used": func(x *gg.Node, _ nodes, _ engine.Mode) (*gg.Node, error) { return x, nil },
		"building the trunk: index out":      func(*gg.Node, nodes, engine.Mode) (*gg.Node, error) { panic("index out") },
	} {
		l := newLibrary()
		l.custom["l"] = build
		net, _ := open(t, l, m)
		_, err = net.Forward(model.Backbone, engine.Train, make([]float32, 12), 2)
		assert.ErrorContains(t, err, want)
	}
}
