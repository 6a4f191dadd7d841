package model

import (
	"fmt"
	"slices"
	"strings"
)

// vit says how a vision transformer is built (Dosovitskiy et al. 2021). Its names are timm's:
//
//	patch_embed.proj   Patch x Patch, stride Patch, 3 -> Width
//	cls_token, reg_token, pos_embed
//	blocks.N           x + ls1(attn.proj(attention(attn.qkv(norm1(x)))))
//	                   x + ls2(mlp.fc2(GELU(mlp.fc1(norm2(x)))))      fc1 makes 4 Width channels
//	norm
type vit struct {
	patch, blocks int
	scale         bool // layer scale, as in DINOv2

	// The variations of other model families, see clip.go, siglip.go and dinov3.go.
	eps       float64 // epsilon of the layer norms
	gelu      GELU
	before    bool // a norm before the blocks, and no bias in the patch embedding
	classless bool // no class token
	rotary    bool // rotary positions, and no biases for queries, keys and values
	pool      func(s Spec, channels int) []Layer
}

// headChannels is the number of channels of an attention head: the usual 64, or the largest power of two that divides a width
// that is not a multiple of 64.
func headChannels(width int) int { return min(64, width&-width) }

func (v vit) architecture(name string, width int) Architecture {
	return Architecture{Name: name, Least: 2 * v.patch, Patch: v.patch, Norm: "layer", Width: width, Layers: v.layers, Pool: v.pool}
}

func (v vit) layers(s Spec) (backbone []Layer, channels int) {
	w, heads := s.Width, s.Width/headChannels(s.Width)
	tokens := &Tokens{Channels: w, Registers: s.Registers, Classless: v.classless, Unplaced: v.rotary}
	backbone = []Layer{&Conv{Name: "patch_embed.proj", In: 3, Out: w, Kernel: v.patch, Stride: v.patch, Bias: !v.before}, tokens}
	norm := func(name string) Layer { return &LayerNorm{Name: name, Channels: w, Eps: v.eps} }
	if v.before {
		backbone = append(backbone, norm("norm_pre"))
	}
	linear := func(name string, in, out int) Layer {
		return &Linear{Name: name, In: in, Out: out, Bias: !v.rotary || !strings.HasSuffix(name, ".qkv"), Each: true}
	}
	// adapted is a linear layer with a LoRA adapter: a product of two small matrices that is added to it, and is 0 at first.
	adapted := func(name string, in, out int) Layer {
		if s.LoRA == 0 {
			return linear(name, in, out)
		}
		return &Residual{Shortcut: []Layer{linear(name, in, out)}, Main: []Layer{
			&Linear{Name: name + ".lora_a", In: in, Out: s.LoRA, Each: true},
			&Linear{Name: name + ".lora_b", In: s.LoRA, Out: out, Each: true, Zero: true},
		}}
	}
	for i := range v.blocks {
		drop := s.DropPath * float64(i) / float64(v.blocks-1)
		name := fmt.Sprintf("blocks.%d", i)
		// branch is a residual branch of the block: its norm number n, then the layers, then the layer scale if there is one.
		branch := func(n int, layers ...Layer) []Layer {
			layers = append([]Layer{norm(fmt.Sprintf("%s.norm%d", name, n))}, layers...)
			if v.scale {
				layers = append(layers, &Scale{Name: fmt.Sprintf("%s.ls%d", name, n), Channels: w})
			}
			return layers
		}
		attend := []Layer{adapted(name+".attn.qkv", w, 3*w), &Attention{Name: name + ".attn", Heads: heads}, adapted(name+".attn.proj", w, w)}
		if v.rotary {
			attend = slices.Insert(attend, 1, Layer(&Rotary{Name: name + ".attn.rope", Heads: heads, Skip: tokens.Before(), Columns: s.ImageWidth / v.patch}))
		}
		gelu := v.gelu
		backbone = append(backbone,
			&Residual{Drop: drop, Main: branch(1, attend...)}, // unnamed, so that the backbone is cut only between blocks
			&Residual{Drop: drop, Name: name, Main: branch(2, linear(name+".mlp.fc1", w, 4*w), &gelu, linear(name+".mlp.fc2", 4*w, w))})
	}
	return append(backbone, norm("norm")), w
}
