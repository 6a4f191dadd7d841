package model

// clip is the image encoder of CLIP (Radford et al. 2021): a vision transformer with a norm before the blocks. A matrix projects
// its class token into the space that it shares with texts:
//
//	patch_embed.proj, cls_token, pos_embed, norm_pre, blocks, norm
//	class token, proj    Width -> projectedDim
//
// OpenAI trained it with QuickGELU, and most others with the exact GELU. The weights do not show which was used.
// patch is the side of a patch in pixels, and width the published width. If Spec.Width differs, projectedDim is scaled in proportion.
func clip(name string, patch, blocks, width, projectedDim int, gelu GELU) Architecture {
	pool := func(s Spec, channels int) []Layer {
		return []Layer{&PoolTokens{Class: true}, &Linear{Name: "proj", In: channels, Out: projectedDim * channels / width, Each: true}}
	}
	return vit{patch: patch, blocks: blocks, eps: 1e-5, gelu: gelu, preNorm: true, pool: pool}.architecture(name, width)
}
