package onednn

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Without feature maps, what follows the last attention has the class token alone: embeddings and gradients stay.
func TestShortenedNetwork(t *testing.T) {
	e := available(t, engine.F32)
	m, err := model.Build(model.Spec{Arch: "vit4", Side: 32, Dim: 16})
	require.NoError(t, err)
	require.NotNil(t, classTokenLayers(m))
	const rows = 4
	tr := enginetest.NewTrainer(t, e, m, rows, 2, metrix.Mix{})
	x, dOut := noise(rows*m.Input.Size()), noise(rows*m.Dim)
	pass := func(maps bool) (embeddings, gradients []float32) {
		require.NoError(t, tr.Begin(1))
		tape, err := tr.Forward(engine.Input{Floats: x}, rows, engine.Forward{Maps: maps})
		require.NoError(t, err)
		embeddings = slices.Clone(tape.Embeddings())
		_, err = tr.Backward(tape, dOut, engine.Backward{Whole: true, Ready: func(_, _ int) {}})
		require.NoError(t, err)
		return embeddings, slices.Clone(tr.Backbone.Of(tr.Sums))
	}
	embeddings, gradients := pass(true)
	short, shortGradients := pass(false)
	require.InDeltaSlice(t, embeddings, short, 1e-6)
	require.InDeltaSlice(t, gradients, shortGradients, 1e-4)
	require.NotZero(t, slices.Max(gradients))

	mean, err := model.Build(model.Spec{Arch: "vit4", Side: 32, Dim: 16, Pool: "mean"})
	require.NoError(t, err)
	require.Nil(t, classTokenLayers(mean))
}
