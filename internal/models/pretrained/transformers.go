package pretrained

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/model"
)

// describeTransformers reads config.json of Hugging Face's transformers. That library ignores unknown fields, so only the
// fields that its models read are checked. Missing fields have the library's defaults.
//
// f is the file's JSON object. Its methods text, integer, integers and side take a key and then the default for a missing field; side
// reads the side of a square, in pixels. expect accepts a missing field, and expectUnset accepts only false, 0 or an empty value.
// expect and expectOr refuse a field whose value is none of those given. A refusal does not stop the reading; f keeps the first one,
// also of its nested objects. checkKnown refuses a field if metrix lacks the architecture that has been read.
func describeTransformers(f fields) (d description) {
	d.modelType = f.text("model_type", "")
	vision := visionTower(f, d.modelType)
	switch d.modelType {
	case "resnet":
		d.spec = resnet(f)
	case "convnext", "dinov3_convnext":
		d.spec = convnext(f)
	// These models resize their position embeddings without antialiasing, which model.positions calls plain.
	case "vit", "dinov2", "clip", "clip_vision_model", "siglip", "siglip_vision_model":
		d.spec = transformer(f, vision, d.modelType)
		d.side = vision.side("image_size", 0) // the input size of the pretraining; 0 if it is unknown
		d.positions = "plain"
	case "vit_msn", "vit_mae", "deit", "dinov2_with_registers", "dinov3_vit":
		d.spec = transformer(f, vision, d.modelType)
		d.side = vision.side("image_size", 0)
	case "siglip2", "siglip2_vision_model":
		f.refuse("model_type", "that is SigLIP 2 NaFlex, and metrix computes the SigLIP 2 models of a fixed resolution")
	default:
		// The spec is empty, so this refuses the model type.
		checkKnown(d.spec, f, "model_type")
	}
	vision.expect("num_channels", 3)
	f.expectUnset("quantization_config", "pruned_heads")
	f.object("auto_map").expectUnset("AutoModel") // Python code that replaces the model
	d.modelRefusal = f.err()
	return d
}

// visionTower is the configuration of the image encoder, where there is a text encoder as well. For other models it is f itself.
func visionTower(f fields, modelType string) fields {
	if modelType != "clip" && modelType != "siglip" {
		return f
	}
	vision := f.object("vision_config")
	maps.Copy(vision.values, f.object("vision_config_dict").values) // older files have this field, which takes precedence
	return vision
}

// transformer returns the spec of the vision transformer that vision describes. f is the whole file. A spec names an architecture of
// package model, and is empty if metrix has none that fits.
func transformer(f, vision fields, modelType string) model.Spec {
	family, _, _ := strings.Cut(modelType, "_")
	// name is metrix's name for the family, and eps lists the epsilons of the layer norms that are accepted.
	name, activation, eps := "vit", "gelu", []any{model.LayerNormEps}
	// These are the defaults of transformers for a ViT. The cases below set those of the other families.
	// They are the channels of a token, the attention heads, the hidden units of a block's MLP, a patch's side and the register tokens.
	width, heads, mlp, patch, registers := 768, 12, 3072, 16, 0
	switch family {
	case "vit", "deit":
		eps = append(eps, 1e-12) // the default of transformers, with which embeddings differ by 2e-6
	case "dinov2":
		if modelType == "dinov2_with_registers" {
			registers = 4
		} else {
			patch = 14
		}
	case "dinov3":
		name = family
		eps = []any{1e-5}
		width, heads, mlp = 384, 6, 1536
		vision.expect("rope_theta", 100) // the base of the rotary position embedding
	case "clip":
		name, activation = family, "quick_gelu"
		eps = []any{1e-5}
		patch = 32
		// The plain GELU marks a model of OpenCLIP, which is a family of its own in metrix.
		if vision.get("hidden_act") == "gelu" {
			name, activation = "openclip", "gelu"
		}
	case "siglip":
		name, activation = family, "gelu_pytorch_tanh"
		vision.expect("vision_use_head", true) // the head that pools the tokens by attention
	}
	// From here on, width and patch are the model's own values. heads, mlp and registers remain the defaults for missing fields.
	width, patch = vision.integer("hidden_size", width), vision.side("patch_size", patch)
	if sizeLetters[width] == "" { // No size of metrix's transformers has this width, so the empty spec refuses the field.
		return checkKnown(model.Spec{}, vision, "hidden_size")
	}
	s := transformerSpec(name, patch, width) // This only composes the architecture's name, such as vit_b16.
	// metrix's ViTs have layer scale exactly when their patches have 14 pixels. The model has it exactly when it is a DINOv2. If the
	// two disagree, metrix lacks the architecture, and checkKnown refuses it below.
	metrixHasLayerScale, modelHasLayerScale := patch == 14, family == "dinov2"
	if name == "vit" && metrixHasLayerScale != modelHasLayerScale {
		s.Arch = ""
	}
	s.Registers = vision.integer("num_register_tokens", registers)
	s = checkKnown(s, vision, "patch_size")
	vision.expect("hidden_act", activation)
	vision.expect("layer_norm_eps", eps...)
	// expectOr takes the library's default for a missing field, and then the value that metrix supports. In metrix, the width
	// fixes the number of blocks (depth), each attention head has 64 channels, and the MLP is four times as wide as a token.
	vision.expectOr("num_hidden_layers", 12, depth(width))
	vision.expectOr("num_attention_heads", heads, width/64)
	if family == "dinov2" {
		vision.expect("mlp_ratio", 4)
	} else {
		vision.expectOr("intermediate_size", mlp, 4*width)
	}
	if family == "clip" {
		// projections has the dimension of CLIP's embedding space for each width. The field lies outside the vision tower.
		f.expectOr("projection_dim", 512, clipDimensions[width])
	}
	for _, key := range []string{"qkv_bias", "proj_bias", "mlp_bias"} {
		vision.expect(key, true)
	}
	vision.expectUnset("use_swiglu_ffn", "use_gated_mlp")
	return s
}

// convnext returns the spec of the ConvNeXt that f describes.
func convnext(f fields) (s model.Spec) {
	// hidden_sizes has the channels of each of the four stages, and depths their blocks. Unknown depths leave Arch empty.
	s.Width = f.integers("hidden_sizes", 96, 192, 384, 768)[0]
	switch depths := f.integers("depths", 3, 3, 9, 3); {
	case slices.Equal(depths, []int{3, 3, 9, 3}):
		s.Arch = "convnext_tiny"
	case slices.Equal(depths, []int{3, 3, 27, 3}):
		byWidth := map[int]string{128: "convnext_base", 192: "convnext_large"}
		s.Arch = cmp.Or(byWidth[s.Width], "convnext_small")
	}
	f.expect("hidden_sizes", doubling(s.Width))
	f.expect("hidden_act", "gelu")
	f.expect("patch_size", 4)
	f.expect("num_stages", 4)
	f.expect("layer_norm_eps", model.LayerNormEps, 1e-12) // 1e-12 is the library's default, and applies only to the last norm.
	return checkKnown(s, f, "depths")
}

// resnet returns the spec of the ResNet that f describes.
func resnet(f fields) model.Spec {
	s := model.Spec{Width: f.integer("embedding_size", 64)} // This field is the channels of the stem.
	firstStageChannels := s.Width
	byDepths := map[string]string{"[2,2,2,2]": "resnet18", "[3,4,6,3]": "resnet34"}
	if f.text("layer_type", "bottleneck") == "bottleneck" {
		firstStageChannels *= 4 // A bottleneck block expands its channels fourfold.
		byDepths = map[string]string{"[3,4,6,3]": "resnet50", "[3,4,23,3]": "resnet101", "[3,8,36,3]": "resnet152"}
	}
	// depths has the blocks of each stage, and show writes it as JSON. Unknown depths leave Arch empty, which checkKnown refuses.
	s.Arch = byDepths[show(f.integers("depths", 3, 4, 6, 3))]
	// The first list is the library's default, and the second is what metrix supports.
	f.expectOr("hidden_sizes", doubling(256), doubling(firstStageChannels))
	f.expect("hidden_act", "relu")
	f.expectUnset("downsample_in_first_stage", "downsample_in_bottleneck")
	return checkKnown(s, f, "depths")
}

// doubling returns the channels of four stages, each twice as wide as the stage before.
func doubling(first int) []int { return []int{first, 2 * first, 4 * first, 8 * first} }
