package pretrained

import (
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/model"
)

// describeOpenCLIP reads open_clip_config.json. Missing fields have OpenCLIP's defaults.
// A field that metrix cannot honour is refused by name; the first such refusal becomes d.modelRefusal or d.pixelsRefusal.
func describeOpenCLIP(text []byte) (d description) {
	f, err := parseFields("open_clip_config.json", text)
	if err != nil {
		return description{modelRefusal: err}
	}
	modelCfg := f
	if f.has("model_cfg") {
		modelCfg = f.object("model_cfg")
	}
	visionCfg := modelCfg.object("vision_cfg")
	if !modelCfg.has("vision_cfg") {
		modelCfg.refuse("vision_cfg", "it must describe the image encoder")
	}
	if visionCfg.has("timm_model_name") {
		d.spec = timmTower(visionCfg)
	} else {
		d.spec = openCLIPTower(modelCfg, visionCfg)
	}
	d.modelRefusal = f.err()

	// The preprocessing is refused separately from the model, so from here on visionCfg reports to the refusal of preprocessCfg.
	preprocessCfg := f.withOwnRefusal().object("preprocess_cfg")
	visionCfg.refusal = preprocessCfg.refusal
	size := visionCfg.side("image_size", 224)
	d.pixels = &pixels{size: size, resize: size, fit: dataset.FitCrop, filter: filterOf(preprocessCfg, "interpolation", dataset.FilterBicubic)}
	d.pixels.normalise(preprocessCfg, "mean", "std", clipPixels)
	preprocessCfg.expect("resize_mode", "shortest", "squash")
	if preprocessCfg.get("resize_mode") == "squash" {
		d.pixels.fit = dataset.FitSqueeze
	}
	preprocessCfg.expect("mode", "RGB")
	d.pixelsRefusal = preprocessCfg.err()
	return d
}

// openCLIPTower returns the spec of OpenCLIP's own vision transformer.
func openCLIPTower(modelCfg, visionCfg fields) model.Spec {
	family, width := "openclip", visionCfg.integer("width", 768)
	if modelCfg.flag("quick_gelu", false) {
		family = "clip"
	}
	// expectOr takes OpenCLIP's default, and then what metrix supports. A ResNet has a list of layers, and is refused here.
	visionCfg.expectOr("layers", 12, depth(width))
	if clipDimensions[width] == 0 {
		return checkKnown(model.Spec{}, visionCfg, "width")
	}
	s := checkKnown(transformerSpec(family, visionCfg.side("patch_size", 16), width), visionCfg, "patch_size")
	modelCfg.expect("embed_dim", clipDimensions[width])
	visionCfg.expect("head_width", 64)
	visionCfg.expect("mlp_ratio", 4)
	visionCfg.expect("pool_type", "tok")
	visionCfg.expect("pos_embed_type", "learnable")
	visionCfg.expect("block_type", "default")
	// Any field that has not been read must be unset, except for these, which do not affect the embedding or are read elsewhere.
	visionCfg.expectUnset(visionCfg.unread("image_size", "image_seq_len", "patch_dropout", "output_tokens", "final_ln_after_pool", "attn_pooler_queries", "attn_pooler_heads",
		"timm_model_pretrained", "timm_pool", "timm_proj", "timm_proj_bias", "timm_drop", "timm_drop_path")...)
	return s
}

// timmTower returns the spec of an image encoder that is a timm model, as in SigLIP.
func timmTower(visionCfg fields) model.Spec {
	const quickGELU = false
	s := timmModel(visionCfg, "timm_model_name", visionCfg.object("timm_model_kwargs"), quickGELU)
	if isCLIP(s.Arch) { // metrix's CLIP has a projection
		return checkKnown(model.Spec{}, visionCfg, "timm_model_name")
	}
	// expectOr takes OpenCLIP's default, and then what metrix supports.
	visionCfg.expectOr("timm_pool", "avg", timmPool(s.Arch))
	visionCfg.expectOr("timm_proj", "linear", "none")
	visionCfg.expectUnset("naflex_patch_interp")
	return s
}
