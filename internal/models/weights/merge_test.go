package weights

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/model"
)

// Merging LoRA's matrices does not change a network's embeddings. A network with LoRA that starts from plain weights gives
// the embeddings of those weights.
func TestMerge(t *testing.T) {
	spec := model.Spec{Arch: "vit4", Side: 16, Dim: 6, Width: 24, LoRA: 3}
	n, params, _ := network(t, spec)
	spec.LoRA = 0
	plain, start, _ := network(t, spec)
	x := images(2, n.Input)
	embeddings := func(m Model) []float32 { return embed(t, m, x, 2) }

	_, err := Apply(n, params, nil, Tensors(plain, start, nil))
	require.NoError(t, err)
	m := Model{Network: n, Params: params}
	assert.InDeltaSlice(t, embeddings(Model{Network: plain, Params: start}), embeddings(m), 1e-6)

	vary(params, n.Params, random.Of(1, random.Test))
	merged := Merge(m, plain)
	assert.InDeltaSlice(t, embeddings(m), embeddings(merged), 1e-5)
	assert.NotEqual(t, start, merged.Params)
}
