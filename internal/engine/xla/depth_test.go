package xla

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

func backboneOf(t testing.TB, m *model.Network, mode engine.Mode, rows int) *stage {
	s, err := newStage(m, engine.BF16, stageKey{stage: model.Backbone, mode: mode, rows: rows}, m.NumParams())
	require.NoError(t, err)
	return s
}

// A transformer has one forward program, and backward programs for attention, the MLP, and its two ends. Stochastic depth spares the
// first block, which then differs.
func TestEqualBlocksShareTheirPrograms(t *testing.T) {
	for settings, most := range map[string]int{"vit_l14": 5, "vit_b16 model.drop_path=0.1": 7, "siglip_b32 model.lora=8": 5} {
		s := backboneOf(t, networkOf(t, settings), engine.Train, 8)
		assert.GreaterOrEqual(t, len(s.legs), 24, settings)
		assert.LessOrEqual(t, len(s.programs()), most, settings)
		assert.True(t, s.legs[2].shared, settings)
		assert.False(t, s.legs[0].shared, settings)
	}
}

// With few rows, the weights cause nearly all memory traffic. It would grow with the square of the depth if each backward program read
// all weights.
func TestNVIDIATrafficGrowsLinearlyWithDepth(t *testing.T) {
	const width = 1024 // two layers make a leg
	card := newTarget(t)
	perBlock := func(depth int) float64 {
		var backbone []model.Layer
		for i := range depth {
			backbone = append(backbone, &model.Residual{Main: []model.Layer{
				&model.Linear{Name: fmt.Sprint("up", i), In: width, Out: width, Each: true}, &model.ReLU{},
				&model.Linear{Name: fmt.Sprint("down", i), In: width, Out: width, Each: true},
			}})
		}
		m, err := model.Assemble("deep", model.Shape{C: width, H: 1, W: 1}, backbone, model.EmbeddingHead(width, 8))
		require.NoError(t, err)
		return card.costOfStage(t, backboneOf(t, m, engine.Train, 8)).bytes / float64(depth)
	}
	require.InEpsilon(t, perBlock(4), perBlock(16), 0.05)
}
