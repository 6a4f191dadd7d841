package enginetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// testFrozen freezes the first layers of networks, and single parameters among others as LoRA does.
func testFrozen(t *testing.T, e engine.Engine, networks []*model.Network, tol tolerance) {
	if tol.Compiles {
		networks = networks[:1]
	}
	for _, m := range networks {
		first := m.Freeze(firstHalf(m))
		t.Run("first/"+m.Name, func(t *testing.T) {
			testReference(t, e, first, tol)
			testSameBits(t, e, m, first)
		})
		t.Run("some/"+m.Name, func(t *testing.T) {
			testReference(t, e, m.Freeze(func(p model.Param) bool { return len(p.Shape) > 1 && p.Offset%3 != 0 }), tol)
		})
	}
	t.Run("still", func(t *testing.T) { testStill(t, e, networks[0], false) })
	t.Run("still and live", func(t *testing.T) { testStill(t, e, networks[0], true) })
}

// firstHalf tells the parameters of the backbone up to the layer in its middle.
func firstHalf(m *model.Network) func(p model.Param) bool {
	layer := func(p model.Param) string { return p.Name[:max(0, strings.LastIndex(p.Name, "."))] }
	_, backbone := m.StageRange(model.Backbone)
	last := ""
	for _, p := range m.Params {
		if p.Offset < backbone/2 {
			last = layer(p)
		}
	}
	return func(p model.Param) bool { return p.Offset < backbone/2 || layer(p) == last }
}

// testSameBits checks that the gradients of what is trained do not depend on whether others are computed, and that those
// of the first layers are not.
func testSameBits(t *testing.T, e engine.Engine, all, some *model.Network) {
	a, b := open(t, e, all), open(t, e, some)
	a.mode, b.mode = engine.Frozen, engine.Frozen // live batch norms would be others
	a.step(t, 0, 2)
	b.step(t, 0, 2)
	for _, p := range some.Params {
		if p.Frozen && e.Name() == "cuda" {
			continue // it takes the whole way back
		}
		want := p.Slice(a.Sums)
		if p.Frozen {
			want = make([]float32, p.Size)
		}
		// The two networks are different programs, and the compiler for GPUs rounds them differently.
		if !p.Frozen && compilesForGPU(e) {
			near(t, want, p.Slice(b.Sums), single().Output, "%s", p.Name)
			continue
		}
		require.Equal(t, want, p.Slice(b.Sums), p.Name)
	}
}

// testStill checks a step that trains the head alone. The backbone gives the feature maps of the mode Frozen, and its statistics stay
// frozen. With live, it gives the feature maps of the mode Train, and its statistics move. Its weights stay in both cases.
func testStill(t *testing.T, e engine.Engine, m *model.Network, live bool) {
	b := open(t, e, m)
	b.StillLive = live
	require.NoError(t, b.Begin(2))
	b.mode = engine.Frozen
	if live {
		b.mode = engine.Train
	}
	tape := b.forward(t, 1, 4, engine.Forward{Maps: true, Repeat: true})
	want := slices.Clone(tape.Maps())
	tape.Release()
	b.mode = engine.Train
	for _, maps := range []bool{true, false} {
		tape = b.forward(t, 1, 4, engine.Forward{Maps: maps, Still: true, StillLive: live})
		if maps {
			assert.Equal(t, want, tape.Maps())
		}
		_, err := b.Backward(tape, noise(2, 4*m.Dim), engine.Backward{Stages: engine.HeadOnly, Whole: true})
		require.NoError(t, err)
		tape.Release()
	}
	require.NoError(t, b.reduce(b.Rest()))
	before, backbone := slices.Clone(b.Buffers), slices.Clone(b.Backbone.Of(b.Weights))
	require.NoError(t, b.Update(1e-2, true))
	require.NoError(t, b.Fetch())
	assert.Equal(t, backbone, b.Backbone.Of(b.Weights))
	for _, p := range m.Buffers {
		assert.Equal(t, p.Stage == model.Backbone && !live, slices.Equal(p.Slice(before), p.Slice(b.Buffers)), p.Name)
	}
}
