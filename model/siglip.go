package model

// siglip is the image encoder of SigLIP and SigLIP 2 (Tschannen et al. 2025): a vision transformer without a class
// token, whose patches are pooled by attention with one learned query. Names are timm's:
//
//	patch_embed.proj, pos_embed, blocks, norm
//	x = attn_pool.proj(attention of a query to attn_pool.kv(patches))
//	x + attn_pool.mlp.fc2(GELU(attn_pool.mlp.fc1(attn_pool.norm(x))))
func siglip(name string, patch, blocks, width int) Architecture {
	pool := func(_ Spec, w int) []Layer {
		gelu := tanhGELU
		linear := func(name string, in, out int) Layer {
			return &Linear{Name: "attn_pool." + name, In: in, Out: out, Bias: true, Each: true}
		}
		return []Layer{
			linear("kv", w, 2*w), &AttentionPool{Name: "attn_pool", Heads: w / headChannels(w)}, linear("proj", w, w),
			&Residual{Main: []Layer{
				&LayerNorm{Name: "attn_pool.norm", Channels: w}, linear("mlp.fc1", w, 4*w), &gelu, linear("mlp.fc2", 4*w, w),
			}},
		}
	}
	return vit{patch: patch, blocks: blocks, gelu: tanhGELU, classless: true, pool: pool}.architecture(name, width)
}
