package pretrained

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/model"
)

// This file translates the config.json of a model of the library timm into metrix's architecture and preprocessing.
//
// A fields value reads one object of that file. Its getters, such as text, flag and integers, take a key and then the default.
// To refuse a field is to record that metrix cannot honour it. Reading goes on, and err returns the first refusal, which an object
// shares with those nested in it. expect refuses a field that is present with any but the given values.
//
// A tag is the part of a model's name after the dot, which names its weights.
// QuickGELU is the approximation of GELU that OpenAI's CLIP uses.

// describeTimm reads config.json of timm, also in its older form, in which the fields of pretrained_cfg are at the top. An example:
//
//	{"architecture": "vit_base_patch16_224", "model_args": {"img_size": 224},
//	 "pretrained_cfg": {"tag": "dino", "input_size": [3, 224, 224], "crop_pct": 0.9}}
func describeTimm(top fields) (d description) {
	cfg := top
	if top.has("pretrained_cfg") {
		cfg = top.object("pretrained_cfg")
	}
	args := top.object("model_args") // the keyword arguments of timm.create_model
	// timm keeps some weights that were trained with QuickGELU under names without it. Their notes or their tags give them away.
	// show writes the notes as JSON, whatever their type.
	tag := cfg.text("tag", "")
	quickGELU := strings.Contains(strings.ToLower(show(cfg.get("notes"))), "quickgelu") || tag == "openai" || strings.HasPrefix(tag, "metaclip_")
	d.spec = timmModel(top, "architecture", args, quickGELU)
	// In a CLIP, num_classes is the dimension of the projection, or 0. Any other value means that a classifier has replaced it.
	// projections has that dimension for each width of the tokens.
	if isCLIP(d.spec.Arch) {
		top.expect("num_classes", clipDimensions[d.spec.Width], 0)
	}
	// At the top, global_pool only describes the model that was saved; timm does not build with it. So a difference gets a note for the
	// user, and no refusal.
	publishedPool := timmPool(d.spec.Arch)
	if !args.has("global_pool") && cmp.Or(top.text("global_pool", ""), publishedPool) != publishedPool {
		d.notes = append(d.notes, fmt.Sprintf("config.json has global_pool: %.20s, but metrix pools as the authors of the architecture do (%s)",
			show(top.get("global_pool")), publishedPool))
	}
	d.modelRefusal = top.err()
	// Without any of these keys the file gives no preprocessing, and d.pixels stays nil.
	if slices.ContainsFunc([]string{"input_size", "mean", "std"}, cfg.has) {
		// The preprocessing is refused separately from the model, so from here on cfg and args report to a new refusal.
		cfg = cfg.withOwnRefusal()
		args.refusal = cfg.refusal
		d.pixels = timmPixels(cfg, args)
		d.pixelsRefusal = cfg.err()
	}
	return d
}

var (
	// timmTransformer matches timm's names of ViT and DeiT, which are the same architecture, such as vit_base_patch16_224 and
	// vit_small_patch14_reg4_dinov2.
	timmTransformer = regexp.MustCompile(`^(?:vit|deit)_(tiny|small|base|large)_patch(14|16)(?:_reg([0-9]+))?_([0-9]+|dinov2)$`)
	// timmFamily is the form of the names that timm gives to vision transformers of other families, such as
	// vit_base_patch32_clip_quickgelu_224.
	timmFamily = regexp.MustCompile(`^vit_(small|base|large)_patch(14|16|32)_(clip|clip_quickgelu|siglip|dinov3)(?:_qkvb|_[0-9]+)?$`)
	// widths maps the size in a model's name to the channels of a token.
	widths = map[string]int{"tiny": 192, "small": 384, "base": 768, "large": 1024}
)

// isCLIP reports whether one of metrix's architectures is of the family clip or openclip.
func isCLIP(arch string) bool { return strings.Contains(arch, "clip_") }

// timmArchitecture is what the name of a timm model says about it.
type timmArchitecture struct {
	spec       model.Spec // Arch is empty if the name is of no known form
	patch      int        // side of a vision transformer's patches; 0 for other networks
	activation string     // the value of timm's argument act_layer that metrix computes
}

// parseTimmName reads the name of a timm model, without its tag. args is model_args, and quickGELU says that a CLIP has QuickGELU even
// if its name does not. The result may be an architecture that metrix does not have.
func parseTimmName(name string, args fields, quickGELU bool) timmArchitecture {
	if groups := timmTransformer.FindStringSubmatch(strings.ToLower(name)); groups != nil {
		size, suffix := groups[1], groups[4]
		patch, _ := strconv.Atoi(groups[2])     // the pattern guarantees a number
		registers, _ := strconv.Atoi(groups[3]) // 0 if the name has no registers
		// metrix's ViTs with patches of 14 pixels are those of DINOv2, so the name must have both or neither.
		if (patch == 14) == (suffix == "dinov2") {
			spec := transformerSpec("vit", patch, widths[size]) // names the architecture, such as vit_b16
			spec.Registers = registers
			return timmArchitecture{spec, patch, "gelu"}
		}
	}
	if groups := timmFamily.FindStringSubmatch(name); groups != nil {
		size := groups[1]
		patch, _ := strconv.Atoi(groups[2])
		family, nameHasQuickGELU := strings.CutSuffix(groups[3], "_quickgelu")
		activation := "gelu"
		// timm's clip is metrix's family clip if it has QuickGELU, and openclip if it has GELU.
		switch {
		case family == "siglip":
			activation = "gelu_tanh"
		case family == "clip" && clipHasQuickGELU(args, nameHasQuickGELU || quickGELU):
			activation = "quick_gelu"
		case family == "clip":
			family = "openclip"
		}
		spec := transformerSpec(family, patch, widths[size])
		if family == "dinov3" {
			spec.Registers = 4 // DINOv3 has four register tokens, which its name does not mention.
		}
		return timmArchitecture{spec, patch, activation}
	}
	switch {
	case strings.HasPrefix(name, "convnext_"):
		return timmArchitecture{spec: model.Spec{Arch: name}, activation: "gelu"}
	case strings.HasPrefix(name, "resnet"):
		// A standard ResNet has 64 channels in its first stage.
		return timmArchitecture{spec: model.Spec{Arch: name, Width: 64}, activation: "relu"}
	}
	return timmArchitecture{activation: "gelu"}
}

// clipHasQuickGELU reports whether timm builds a CLIP with QuickGELU. The argument act_layer decides, and byDefault holds without it.
func clipHasQuickGELU(args fields, byDefault bool) bool {
	return args.get("act_layer") == "quick_gelu" || !args.has("act_layer") && byDefault
}

// timmModel returns the spec of what timm.create_model builds from the name in f's field nameKey and from args. quickGELU says that
// a CLIP has QuickGELU even if its name does not.
func timmModel(f fields, nameKey string, args fields, quickGELU bool) model.Spec {
	name, _, _ := strings.Cut(f.text(nameKey, ""), ".") // without its tag
	arch := parseTimmName(name, args, quickGELU)
	// checkKnown refuses the name, and returns an empty spec, unless metrix has the architecture.
	spec := checkKnown(arch.spec, f, nameKey)
	isTransformer := arch.patch > 0
	if isTransformer {
		// These arguments may only repeat what the name implies. Each head of the attention has 64 channels.
		args.expect("patch_size", arch.patch)
		args.expect("embed_dim", spec.Width)
		args.expect("depth", depth(spec.Width))
		args.expect("num_heads", spec.Width/64)
		args.expect("mlp_ratio", 4)
		args.expect("reg_tokens", spec.Registers)
		args.expect("fc_norm", false)
	}
	args.expect("act_layer", arch.activation)
	args.expect("in_chans", 3)
	// metrix takes the mean of the patches after the final norm. timm moves that norm behind the mean, except in DINOv3 or if fc_norm is
	// false. So avg is accepted only in these two cases. Any fc_norm but false has been refused above, so its presence is enough.
	if args.get("global_pool") == "avg" && isTransformer && !isCLIP(spec.Arch) && (args.has("fc_norm") || strings.HasPrefix(spec.Arch, "dinov3")) {
		spec.Pool = "mean"
	} else {
		args.expect("global_pool", timmPool(spec.Arch), "")
	}
	// Every argument that has not been read is refused, except those listed here. They matter only in training, or show in the shapes
	// of the weights.
	for _, argument := range args.unread("num_classes", "img_size", "dynamic_img_size", "dynamic_img_pad", "strict_img_size", "weight_init", "fix_init",
		"init_values", "ls_init_value", "head_init_scale", "zero_init_last", "drop_rate", "drop_path_rate", "drop_block_rate", "pos_drop_rate",
		"patch_drop_rate", "proj_drop_rate", "attn_drop_rate") {
		args.refuse(argument, "metrix does not support this argument")
	}
	return spec
}

// timmPool returns timm's name for the pooling that an architecture has in metrix: map is attention pooling, token
// the class token of a transformer, and avg the mean over all positions.
func timmPool(arch string) string {
	if strings.HasPrefix(arch, "siglip") {
		return "map"
	}
	if a, _ := model.Find(arch); a.Patch > 0 {
		return "token"
	}
	return "avg"
}

// timmPixels returns the preprocessing of timm's create_transform for evaluation: an image is resized to the side p.resize, and its
// centre is cropped to p.size. cfg is pretrained_cfg, and args is model_args.
func timmPixels(cfg, args fields) *pixels {
	p := &pixels{fit: dataset.FitCrop, filter: filterOf(cfg, "interpolation", dataset.FilterBicubic)}
	p.normalise(cfg, "mean", "std", imageNet) // reads these two keys, with the values of ImageNet as defaults
	shape := cfg.integers("input_size", 3, 224, 224)
	channels, height, width := shape[0], shape[1], shape[2]
	p.size = height
	if channels != 3 || height != width || height == 0 {
		cfg.refuse("input_size", "metrix takes only squares of three channels from this file")
	}
	// A model of a fixed size takes only the size that it was built for, which img_size may have changed.
	if cfg.flag("fixed_input_size", false) && !args.flag("dynamic_img_size", false) && args.flag("strict_img_size", true) {
		p.size = args.side("img_size", p.size)
	}
	// cropShare reads crop_pct, the share of the resized side that the crop keeps.
	p.resize = int(math.Floor(float64(p.size) / cropShare(cfg)))
	cfg.expect("crop_mode", "center", "squash")
	// With squash, timm resizes an image to a square without keeping its aspect ratio.
	if cfg.get("crop_mode") == "squash" {
		p.fit = dataset.FitSqueeze
	}
	return p
}
