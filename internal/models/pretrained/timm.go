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

// describeTimm reads config.json of timm, also in its older form, in which the fields of pretrained_cfg are at the top.
func describeTimm(f fields) (d description) {
	cfg := f
	if f.has("pretrained_cfg") {
		cfg = f.object("pretrained_cfg")
	}
	args := f.object("model_args")
	// timm keeps weights that were trained with QuickGELU under names without it, and says so in a note.
	tag := cfg.text("tag", "")
	quick := strings.Contains(strings.ToLower(show(cfg.get("notes"))), "quickgelu") || tag == "openai" || strings.HasPrefix(tag, "metaclip_")
	d.spec = timmModel(f, "architecture", args, quick)
	if isCLIP(d.spec.Arch) { // otherwise a classifier has replaced the projection
		f.expect("num_classes", projections[d.spec.Width], 0)
	}
	// At the top, global_pool only describes the model that was saved; timm does not build with it.
	if own := timmPool(d.spec.Arch); !args.has("global_pool") && cmp.Or(f.text("global_pool", ""), own) != own {
		d.notes = append(d.notes, fmt.Sprintf("config.json has global_pool: %.20s, but metrix pools as the authors of the architecture do (%s)",
			show(f.get("global_pool")), own))
	}
	d.badModel = f.err()
	if slices.ContainsFunc([]string{"input_size", "mean", "std"}, cfg.has) {
		// The preprocessing is refused separately from the model, so from here on cfg and args report to a new refusal.
		cfg = cfg.fresh()
		args.refusal = cfg.refusal
		d.pixels = timmPixels(cfg, args)
		d.badPixels = cfg.err()
	}
	return d
}

var (
	// timmTransformer matches timm's names of ViT and DeiT, which are the same architecture.
	timmTransformer = regexp.MustCompile(`^(?:vit|deit)_(tiny|small|base|large)_patch(14|16)(?:_reg([0-9]+))?_([0-9]+|dinov2)$`)
	// timmFamily is the form of the names that timm gives to vision transformers of other families.
	timmFamily = regexp.MustCompile(`^vit_(small|base|large)_patch(14|16|32)_(clip|clip_quickgelu|siglip|dinov3)(?:_qkvb|_[0-9]+)?$`)
	// widths maps the size in a model's name to the channels of a token.
	widths = map[string]int{"tiny": 192, "small": 384, "base": 768, "large": 1024}
)

func isCLIP(arch string) bool { return strings.Contains(arch, "clip_") }

// timmModel returns the spec of what timm.create_model builds from the name in the field key and from args. quick says that
// a CLIP has QuickGELU.
func timmModel(f fields, key string, args fields, quick bool) (s model.Spec) {
	name, _, _ := strings.Cut(f.text(key, ""), ".") // without its tag
	vit, other := timmTransformer.FindStringSubmatch(strings.ToLower(name)), timmFamily.FindStringSubmatch(name)
	// The groups of vit are the size, the patch, the registers and the suffix. Those of other are the size, the patch and the family.
	activation, patch := "gelu", 0
	switch {
	// metrix's ViTs with patches of 14 pixels are those of DINOv2, so the name must have both or neither.
	case vit != nil && (vit[2] == "14") == (vit[4] == "dinov2"):
		patch, _ = strconv.Atoi(vit[2]) // the pattern guarantees a number
		s = ofFamily("vit", patch, widths[vit[1]])
		s.Registers, _ = strconv.Atoi(vit[3]) // 0 if the name has no registers
	case other != nil:
		// named says that the name itself ends in clip_quickgelu. metrix's family clip has QuickGELU, and openclip has GELU.
		family, _, named := strings.Cut(other[3], "_")
		switch {
		case family == "siglip":
			activation = "gelu_tanh"
		case family == "clip" && (args.get("act_layer") == "quick_gelu" || !args.has("act_layer") && (named || quick)):
			activation = "quick_gelu"
		case family == "clip":
			family = "openclip"
		}
		patch, _ = strconv.Atoi(other[2])
		s = ofFamily(family, patch, widths[other[1]])
		if family == "dinov3" {
			s.Registers = 4
		}
	case strings.HasPrefix(name, "convnext_"):
		s.Arch = name
	case strings.HasPrefix(name, "resnet"):
		s, activation = model.Spec{Arch: name, Width: 64}, "relu"
	}
	s = known(s, f, key)
	if patch > 0 {
		for _, arg := range []struct {
			key   string
			value any
		}{
			{"patch_size", patch}, {"embed_dim", s.Width}, {"depth", depth(s.Width)}, {"num_heads", s.Width / 64}, {"mlp_ratio", 4},
			{"reg_tokens", s.Registers}, {"fc_norm", false},
		} {
			args.expect(arg.key, arg.value)
		}
	}
	args.expect("act_layer", activation)
	args.expect("in_chans", 3)
	// timm's mean of the patches equals metrix's if it is taken after the final norm. In a ViT, timm moves that norm unless
	// fc_norm is false.
	if args.get("global_pool") == "avg" && patch > 0 && !isCLIP(s.Arch) && (args.has("fc_norm") || strings.HasPrefix(s.Arch, "dinov3")) {
		s.Pool = "mean"
	} else {
		args.expect("global_pool", timmPool(s.Arch), "")
	}
	// These arguments matter only in training, or show in the shapes of the weights.
	for _, key := range args.unread("num_classes", "img_size", "dynamic_img_size", "dynamic_img_pad", "strict_img_size", "weight_init", "fix_init",
		"init_values", "ls_init_value", "head_init_scale", "zero_init_last", "drop_rate", "drop_path_rate", "drop_block_rate", "pos_drop_rate",
		"patch_drop_rate", "proj_drop_rate", "attn_drop_rate") {
		args.refuse(key, "metrix does not support this argument")
	}
	return s
}

// timmPool returns timm's name for the pooling that an architecture has in metrix.
func timmPool(arch string) string {
	if strings.HasPrefix(arch, "siglip") {
		return "map"
	}
	if a, _ := model.Find(arch); a.Patch > 0 {
		return "token"
	}
	return "avg"
}

// timmPixels is the preprocessing of timm's create_transform for evaluation.
func timmPixels(cfg, args fields) *pixels {
	p := &pixels{fit: dataset.FitCrop, filter: filterOf(cfg, "interpolation", dataset.FilterBicubic)}
	p.normalise(cfg, "mean", "std", imageNet)
	shape := cfg.integers("input_size", 3, 224, 224)
	if p.size = shape[1]; shape[0] != 3 || shape[1] != shape[2] || p.size == 0 {
		cfg.refuse("input_size", "metrix takes only squares of three channels from this file")
	}
	// A model of a fixed size takes only the size that it was built for, which img_size may have changed.
	if cfg.flag("fixed_input_size", false) && !args.flag("dynamic_img_size", false) && args.flag("strict_img_size", true) {
		p.size = args.side("img_size", p.size)
	}
	p.resize = int(math.Floor(float64(p.size) / cropShare(cfg)))
	cfg.expect("crop_mode", "center", "squash")
	if cfg.get("crop_mode") == "squash" {
		p.fit = dataset.FitSqueeze
	}
	return p
}
