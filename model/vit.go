package model

import "fmt"

// vit says how a vision transformer is built (Dosovitskiy et al. 2021). Its names are timm's:
//
//	patch_embed.proj   Patch x Patch, stride Patch, 3 -> Width
//	cls_token, reg_token, pos_embed
//	blocks.N           x + ls1(attn.proj(attention(attn.qkv(norm1(x)))))
//	                   x + ls2(mlp.fc2(GELU(mlp.fc1(norm2(x)))))      fc1 makes 4 Width channels
//	norm
type vit struct {
	patch, blocks int  // the side of a patch in pixels, and the number of blocks
	layerScale    bool // layer scale, as in DINOv2

	// The variations of other model families, see clip.go, siglip.go and dinov3.go.
	eps       float64 // epsilon of the layer norms
	gelu      GELU    // the activation of the MLPs
	preNorm   bool    // a norm before the blocks, and no bias in the patch embedding
	classless bool    // no class token
	rotary    bool    // rotary positions, and no biases for queries, keys and values

	pool func(s Spec, channels int) []Layer // the family's own pooling; nil takes the class token
}

// headChannels is the number of channels of an attention head: the usual 64, or the largest power of two that divides a width
// that is not a multiple of 64.
func headChannels(width int) int {
	largestPowerOfTwo := width & -width // the lowest bit that is set
	return min(64, largestPowerOfTwo)
}

// architecture returns the transformer as recipes name it, with a default width. The side of an image must be at least two patches.
func (v vit) architecture(name string, width int) Architecture {
	return Architecture{Name: name, Least: 2 * v.patch, Patch: v.patch, Norm: "layer", Width: width, Layers: v.layers, Pool: v.pool}
}

// layers returns the layers from the image to the final norm.
func (v vit) layers(s Spec) (backbone []Layer, channels int) {
	w := s.Width
	tokens := &Tokens{Channels: w, Registers: s.Registers, Classless: v.classless, Unplaced: v.rotary}
	backbone = []Layer{&Conv{Name: "patch_embed.proj", In: 3, Out: w, Kernel: v.patch, Stride: v.patch, Bias: !v.preNorm}, tokens}
	if v.preNorm {
		backbone = append(backbone, v.norm("norm_pre", w))
	}
	for i := range v.blocks {
		name := fmt.Sprintf("blocks.%d", i)
		// The probability of stochastic depth grows from 0 in the first block to s.DropPath in the last.
		drop := s.DropPath * float64(i) / float64(v.blocks-1)
		attention := v.branch(name, 1, w, v.attention(s, name+".attn", tokens.Before()))
		mlp := v.branch(name, 2, w, v.mlp(name+".mlp", w))
		// The first Residual has no name, so that the backbone is cut only between blocks.
		backbone = append(backbone, &Residual{Drop: drop, Main: attention}, &Residual{Drop: drop, Name: name, Main: mlp})
	}
	return append(backbone, v.norm("norm", w)), w
}

func (v vit) norm(name string, width int) Layer {
	return &LayerNorm{Name: name, Channels: width, Eps: v.eps}
}

// branch returns residual branch number n of a block: a norm, then the layers, then the layer scale if there is one.
func (v vit) branch(block string, n, width int, layers []Layer) []Layer {
	branch := append([]Layer{v.norm(fmt.Sprintf("%s.norm%d", block, n), width)}, layers...)
	if v.layerScale {
		branch = append(branch, &Scale{Name: fmt.Sprintf("%s.ls%d", block, n), Channels: width})
	}
	return branch
}

// attention returns the layers of a block's self-attention. prefixTokens is the number of tokens before the patches. Here and
// below, Each makes a linear layer work on each token separately.
func (v vit) attention(s Spec, name string, prefixTokens int) []Layer {
	w := s.Width
	heads := w / headChannels(w)
	layers := []Layer{withLoRA(&Linear{Name: name + ".qkv", In: w, Out: 3 * w, Bias: !v.rotary, Each: true}, s.LoRA)}
	if v.rotary {
		layers = append(layers, &Rotary{Name: name + ".rope", Heads: heads, Skip: prefixTokens, Columns: s.ImageWidth / v.patch})
	}
	projection := withLoRA(&Linear{Name: name + ".proj", In: w, Out: w, Bias: true, Each: true}, s.LoRA)
	return append(layers, &Attention{Name: name, Heads: heads}, projection)
}

// mlp returns the two linear layers of a block, with the activation between them.
func (v vit) mlp(name string, width int) []Layer {
	return []Layer{
		&Linear{Name: name + ".fc1", In: width, Out: 4 * width, Bias: true, Each: true},
		new(v.gelu),
		&Linear{Name: name + ".fc2", In: 4 * width, Out: width, Bias: true, Each: true},
	}
}

// withLoRA adds a LoRA adapter to a linear layer, unless rank is 0. The adapter is a product of two small matrices, and is 0 at first.
func withLoRA(l *Linear, rank int) Layer {
	if rank == 0 {
		return l
	}
	return &Residual{Shortcut: []Layer{l}, Main: []Layer{
		&Linear{Name: l.Name + ".lora_a", In: l.In, Out: rank, Each: true},
		&Linear{Name: l.Name + ".lora_b", In: rank, Out: l.Out, Each: true, Zero: true},
	}}
}
