package weights

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// openCLIPNames turns the names in the vision transformer of OpenAI's CLIP and of OpenCLIP into timm's.
var openCLIPNames = strings.NewReplacer(
	"conv1.", "patch_embed.proj.",
	"class_embedding", "cls_token",
	"positional_embedding", "pos_embed",
	"transformer.resblocks.", "blocks.",
	"ln_pre.", "norm_pre.", "ln_post.", "norm.", "ln_1.", "norm1.", "ln_2.", "norm2.",
	"attn.in_proj_", "attn.qkv.", "attn.out_proj.", "attn.proj.",
	"mlp.c_fc.", "mlp.fc1.", "mlp.c_proj.", "mlp.fc2.",
)

// openCLIPTower returns the image encoder of an OpenAI CLIP or OpenCLIP model with timm's names. It returns the tensors of other
// models unchanged. The text encoder, which is dropped, has the same names without the prefix "visual.".
func openCLIPTower(tensors []checkpoint.Tensor) (tower []checkpoint.Tensor) {
	if !slices.ContainsFunc(tensors, func(t checkpoint.Tensor) bool { return strings.HasSuffix(t.Name, "visual.class_embedding") }) {
		return tensors
	}
	for _, t := range tensors {
		wrapper, name, ok := strings.Cut(t.Name, "visual.")
		if !ok {
			continue
		}
		if name == "proj" && len(t.Shape) == 2 && len(t.Data) == t.Shape[0]*t.Shape[1] { // OpenCLIP multiplies by this matrix from the right
			name, t = "proj.weight", transposed(t)
		}
		t.Name = wrapper + openCLIPNames.Replace(name)
		tower = append(tower, t)
	}
	return tower
}

func transposed(t checkpoint.Tensor) checkpoint.Tensor {
	rows, columns := t.Shape[0], t.Shape[1]
	out := checkpoint.Tensor{Name: t.Name, Shape: []int{columns, rows}, Data: make([]float32, len(t.Data))}
	for i, v := range t.Data {
		out.Data[i%columns*rows+i/columns] = v
	}
	return out
}
