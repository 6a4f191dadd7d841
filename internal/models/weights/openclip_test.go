package weights

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// The image encoder of OpenCLIP gets our names, its projection is transposed, and the text encoder is left out.
func TestOpenCLIPNames(t *testing.T) {
	file := []checkpoint.Tensor{
		{Name: "visual.proj", Shape: []int{2, 3}, Data: []float32{1, 2, 3, 4, 5, 6}},
		{Name: "positional_embedding"}, {Name: "transformer.resblocks.0.ln_1.weight"},
	}
	want := []checkpoint.Tensor{{Name: "proj.weight", Shape: []int{3, 2}, Data: []float32{1, 4, 2, 5, 3, 6}}}
	const block = "transformer.resblocks.11."
	for theirs, ours := range map[string]string{
		"class_embedding": "cls_token", "positional_embedding": "pos_embed", "conv1.weight": "patch_embed.proj.weight",
		"ln_pre.bias": "norm_pre.bias", "ln_post.bias": "norm.bias",
		block + "ln_1.weight": "blocks.11.norm1.weight", block + "ln_2.weight": "blocks.11.norm2.weight",
		block + "attn.in_proj_bias": "blocks.11.attn.qkv.bias", block + "attn.out_proj.weight": "blocks.11.attn.proj.weight",
		block + "mlp.c_fc.weight": "blocks.11.mlp.fc1.weight", block + "mlp.c_proj.weight": "blocks.11.mlp.fc2.weight",
	} {
		file, want = append(file, checkpoint.Tensor{Name: "visual." + theirs}), append(want, checkpoint.Tensor{Name: ours})
	}
	assert.Equal(t, want, imageEncoder(file))
}
