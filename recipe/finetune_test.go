package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

// rates are the learning rates that a recipe gives to parameters.
func rates(t *testing.T, text string, names ...string) (found []float64) {
	t.Helper()
	r, err := Parse("r.yaml", []byte(text), nil)
	require.NoError(t, err)
	rate, err := r.NewRate()
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	byName := map[string]model.Param{}
	for _, p := range n.Params {
		byName[p.Name] = p
	}
	for _, name := range names {
		require.Contains(t, byName, name)
		found = append(found, rate(byName[name]))
	}
	return found
}

func TestRates(t *testing.T) {
	names := []string{"patch_embed.proj.weight", "pos_embed", "blocks.0.attn.qkv.bias", "blocks.2.mlp.fc2.weight", "blocks.3.norm1.weight", "norm.bias", "embedding.weight"}
	text := func(model, optimizer string) string {
		return "name: x\ndata: {size: 32}\nmodel: {arch: vit4, width: 16" + model + "}\noptimizer: {" + optimizer + "}\n"
	}
	require.Equal(t, []float64{1. / 32, 1. / 32, 1. / 16, 1. / 4, 1. / 2, 1. / 2, 1}, rates(t, text("", "layer_decay: 0.5"), names...))
	require.Equal(t, []float64{0, 0, 0, 0.1, 0.1, 0.1, 1}, rates(t, text(", frozen: blocks.1", "trunk_lr_scale: 0.1"), names...))
	require.Equal(t, []float64{0, 0, 0, 0, 0, 0, 1}, rates(t, text(", lora: 2, pretrained: x", "lr: 1"), names...))
	require.Equal(t, []float64{1, 1}, rates(t, text(", lora: 2, pretrained: x", "trunk_lr_scale: 1"), "blocks.1.attn.qkv.lora_a.weight", "blocks.1.attn.proj.lora_b.weight"))
	require.Equal(t, []float64{0, 0, 1, 1}, rates(t, "name: x\nmodel: {arch: resnet18, frozen: layer1}\n",
		"bn1.weight", "layer1.1.conv2.weight", "layer2.0.conv1.weight", "embedding.bias"))

	rate, err := Default().NewRate()
	require.NoError(t, err)
	require.Nil(t, rate, "all parameters are trained alike")
}
