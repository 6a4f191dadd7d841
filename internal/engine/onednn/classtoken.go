package onednn

import (
	"slices"

	"github.com/metrixml/metrix/model"
)

// classTokenLayers returns cheaper layers of both stages for calls that return no feature maps, or nil if there is nothing to save. If
// the head takes only the class token, the other tokens are not needed after the last attention, so later layers compute one token.
func classTokenLayers(m *model.Network) [][]model.Layer {
	pool, ok := firstLayer(m.Head).(*model.PoolTokens)
	if !ok || pool.Mean {
		return nil
	}
	for i, l := range slices.Backward(m.Backbone) {
		block, ok := l.(*model.Residual)
		if !ok {
			continue
		}
		attention := slices.IndexFunc(block.Main, func(l model.Layer) bool {
			_, ok := l.(*model.Attention)
			return ok
		})
		if attention < 0 {
			continue
		}
		// This is the last block with an attention. The pooling moves into both of its branches, and so out of the head.
		shortened := *block
		shortened.Main = slices.Insert(slices.Clone(block.Main), attention+1, model.Layer(pool))
		shortened.Shortcut = append(slices.Clone(block.Shortcut), pool)
		backbone := slices.Clone(m.Backbone)
		backbone[i] = &shortened
		return [][]model.Layer{model.Backbone: backbone, model.Head: m.Head[1:]}
	}
	return nil
}
