package pretrained

import (
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/model"
)

// describeOpenCLIP reads open_clip_config.json. Missing fields have OpenCLIP's defaults.
// A field that metrix cannot honour is refused by name; the first such refusal becomes d.badModel or d.badPixels.
func describeOpenCLIP(text []byte) (d description) {
	f, err := parseFields("open_clip_config.json", text)
	if err != nil {
		return description{badModel: err}
	}
	m := f
	if f.has("model_cfg") {
		m = f.object("model_cfg")
	}
	v := m.object("vision_cfg")
	if !m.has("vision_cfg") {
		m.refuse("vision_cfg", "it must describe the image encoder")
	}
	if v.has("timm_model_name") {
		d.spec = timmTower(v)
	} else {
		d.spec = openCLIPTower(m, v)
	}
	d.badModel = f.err()

	// The preprocessing is refused separately from the model, so from here on v reports to the refusal of cfg.
	cfg := f.fresh().object("preprocess_cfg")
	v.refusal = cfg.refusal
	size := v.side("image_size", 224)
	d.pixels = &pixels{size: size, resize: size, fit: dataset.FitCrop, filter: filterOf(cfg, "interpolation", dataset.FilterBicubic)}
	d.pixels.normalise(cfg, "mean", "std", clipPixels)
	cfg.expect("resize_mode", "shortest", "squash")
	if cfg.get("resize_mode") == "squash" {
		d.pixels.fit = dataset.FitSqueeze
	}
	cfg.expect("mode", "RGB")
	d.badPixels = cfg.err()
	return d
}

// openCLIPTower returns the spec of OpenCLIP's own vision transformer. m is model_cfg, and v is its vision_cfg.
func openCLIPTower(m, v fields) model.Spec {
	family, width := "openclip", v.integer("width", 768)
	if m.flag("quick_gelu", false) {
		family = "clip"
	}
	// The first value is OpenCLIP's default, and the second is what metrix supports. A list of layers means a ResNet.
	v.expectOr("layers", 12, depth(width))
	if projections[width] == 0 {
		return known(model.Spec{}, v, "width")
	}
	s := known(ofFamily(family, v.side("patch_size", 16), width), v, "patch_size")
	m.expect("embed_dim", projections[width])
	v.expect("head_width", 64)
	v.expect("mlp_ratio", 4)
	v.expect("pool_type", "tok")
	v.expect("pos_embed_type", "learnable")
	v.expect("block_type", "default")
	// Any field that has not been read must be unset, except for these, which do not affect the embedding or are read elsewhere.
	v.unset(v.unread("image_size", "image_seq_len", "patch_dropout", "output_tokens", "final_ln_after_pool", "attn_pooler_queries", "attn_pooler_heads",
		"timm_model_pretrained", "timm_pool", "timm_proj", "timm_proj_bias", "timm_drop", "timm_drop_path")...)
	return s
}

// timmTower returns the spec of an image encoder that is a timm model, as in SigLIP.
func timmTower(v fields) model.Spec {
	s := timmModel(v, "timm_model_name", v.object("timm_model_kwargs"), false)
	if isCLIP(s.Arch) { // metrix's CLIP has a projection
		return known(model.Spec{}, v, "timm_model_name")
	}
	// As above, the first value is OpenCLIP's default, and the second is what metrix supports.
	v.expectOr("timm_pool", "avg", timmPool(s.Arch))
	v.expectOr("timm_proj", "linear", "none")
	v.unset("naflex_patch_interp")
	return s
}
