package onednn

import (
	"slices"

	"github.com/metrixml/metrix/model"
)

// shorten returns cheaper layers of both stages for calls that return no feature maps, or nil if there is nothing to save. If
// the head takes only the class token, the other tokens are not needed after the last attention, so later layers compute one token.
func shorten(m *model.Network) [][]model.Layer {
	pool, ok := first(m.Head).(*model.PoolTokens)
	if !ok || pool.Mean {
		return nil
	}
	for i, l := range slices.Backward(m.Backbone) {
		block, ok := l.(*model.Residual)
		if !ok {
			continue
		}
		at := slices.IndexFunc(block.Main, func(l model.Layer) bool { _, ok := l.(*model.Attention); return ok })
		if at < 0 {
			continue
		}
		last := *block
		last.Main = slices.Insert(slices.Clone(block.Main), at+1, model.Layer(pool))
		last.Shortcut = append(slices.Clone(block.Shortcut), pool)
		backbone := slices.Clone(m.Backbone)
		backbone[i] = &last
		return [][]model.Layer{model.Backbone: backbone, model.Head: m.Head[1:]}
	}
	return nil
}
