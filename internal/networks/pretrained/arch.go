package pretrained

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/model"
)

// config is what config.json says of a network: that of timm has an architecture, that of transformers a model_type.
type config struct {
	Architecture  string      `json:"architecture"`
	Classes       int         `json:"num_classes"`
	PretrainedCfg *timmPixels `json:"pretrained_cfg"`

	ModelType    string  `json:"model_type"`
	HiddenSize   int     `json:"hidden_size"`
	Layers       int     `json:"num_hidden_layers"`
	Heads        int     `json:"num_attention_heads"`
	Intermediate int     `json:"intermediate_size"`
	MLPRatio     float64 `json:"mlp_ratio"`
	Patch        int     `json:"patch_size"`
	ImageSize    int     `json:"image_size"`
	Registers    int     `json:"num_register_tokens"`
	Activation   string  `json:"hidden_act"`
	SwiGLU       bool    `json:"use_swiglu_ffn"`
	Gated        bool    `json:"use_gated_mlp"`

	Vision     json.RawMessage `json:"vision_config"` // the encoder of images, where there is one of texts as well
	Projection int             `json:"projection_dim"`

	LayerType        string `json:"layer_type"`
	Depths           []int  `json:"depths"`
	HiddenSizes      []int  `json:"hidden_sizes"`
	EmbeddingSize    int    `json:"embedding_size"`
	DownsampleFirst  bool   `json:"downsample_in_first_stage"`
	DownsampleBefore bool   `json:"downsample_in_bottleneck"`
}

// timmTransformer is the form of timm's names: DeiT is the same network.
var timmTransformer = regexp.MustCompile(`^(?:vit|deit)_(tiny|small|base|large)_patch(14|16)(?:_reg([0-9]+))?_([0-9]+|dinov2)$`)

// timmFamily is the form of the names that timm gives to vision transformers of other families.
var timmFamily = regexp.MustCompile(`^vit_(small|base|large)_patch(14|16|32)_(clip|clip_quickgelu|siglip|dinov3)(?:_qkvb|_[0-9]+)?$`)

// families are the beginnings of our names for those.
var families = map[string]string{"clip": "openclip", "clip_quickgelu": "clip", "siglip": "siglip", "dinov3": "dinov3"}

// widths are the channels of a token by size.
var widths = map[string]int{"tiny": 192, "small": 384, "base": 768, "large": 1024}

// sizes are the letters of sizes in our names. A tiny network is a small one with another model.width.
var sizes = map[int]string{192: "s", 384: "s", 768: "b", 1024: "l"}

// projections are the channels of CLIP's space by those of a token.
var projections = map[int]int{768: 512, 1024: 768}

// ofFamily is a vision transformer of a family, if metrix has it.
func ofFamily(name, patch string, width int) model.Spec {
	return model.Spec{Arch: name + "_" + sizes[width] + patch, Width: width}
}

// network says what the network is.
func (c *config) network() (s model.Spec, err error) {
	vit, family := timmTransformer.FindStringSubmatch(strings.ToLower(c.Architecture)), timmFamily.FindStringSubmatch(c.Architecture)
	switch {
	case vit != nil:
		s = ofFamily("vit", vit[2], widths[vit[1]])
		s.Registers, _ = strconv.Atoi(vit[3]) // or none
		if (vit[2] == "14") != (vit[4] == "dinov2") {
			s.Arch = ""
		}
	case family != nil:
		s = ofFamily(families[family[3]], family[2], widths[family[1]])
		if family[3] == "dinov3" {
			s.Registers = 4
		}
		if strings.HasPrefix(family[3], "clip") && c.Classes != 0 && c.Classes != projections[s.Width] { // a classifier
			s.Arch = ""
		}
	case strings.HasPrefix(c.Architecture, "convnext_"):
		s.Arch = c.Architecture
	case strings.HasPrefix(c.Architecture, "resnet"):
		s = model.Spec{Arch: c.Architecture, Width: 64}
	case c.Architecture != "":
	case c.ModelType == "convnext" || c.ModelType == "dinov3_convnext":
		s = c.convnext()
	case c.ModelType == "resnet":
		s = model.Spec{Arch: c.resnet(), Width: c.EmbeddingSize}
	default:
		s = c.transformer()
	}
	if _, ok := model.Find(s.Arch); !ok {
		what := "network"
		if kind := cmp.Or(c.Architecture, c.ModelType); kind != "" {
			what = fmt.Sprintf("%.60q", kind)
		}
		return s, fmt.Errorf("it is a %s of a form that metrix does not compute; docs/weights.md lists those that it does", what)
	}
	return s, nil
}

// transformer is what a vision transformer of transformers is, with an empty Arch if it is not one of ours.
func (c *config) transformer() (s model.Spec) {
	v, name, activation := *c, "vit", "gelu"
	switch kind, _, _ := strings.Cut(c.ModelType, "_"); kind {
	case "vit", "deit":
	case "dinov2":
		v.Intermediate, v.Gated = int(c.MLPRatio*float64(c.HiddenSize)), c.SwiGLU
	case "dinov3":
		name = kind
	case "clip":
		name, activation = kind, "quick_gelu"
	case "siglip", "siglip2":
		name, activation = "siglip", "gelu_pytorch_tanh"
	default:
		return s
	}
	if c.Vision != nil { // leaves out what transformers take by default
		v = config{HiddenSize: 768, Intermediate: 3072, Layers: 12, Heads: 12, Patch: 32, Activation: activation}
		if name == "siglip" {
			v.Patch = 16
		}
		if json.Unmarshal(c.Vision, &v) != nil {
			return s
		}
	}
	if name == "clip" && v.Activation == "gelu" {
		name, activation = "openclip", "gelu"
	}
	layers := 12
	if v.HiddenSize == 1024 {
		layers = 24
	}
	if v.Activation != activation || v.Layers != layers || v.Heads*64 != v.HiddenSize || v.Intermediate != 4*v.HiddenSize || v.Gated ||
		strings.HasSuffix(name, "clip") && c.Projection != projections[v.HiddenSize] ||
		name == "vit" && (v.Patch == 14) != strings.HasPrefix(c.ModelType, "dinov2") {
		return s
	}
	s = ofFamily(name, strconv.Itoa(v.Patch), v.HiddenSize)
	s.Registers = v.Registers
	return s
}

// convnext is what a ConvNeXt of transformers is, with an empty Arch if it is not one of ours.
func (c *config) convnext() (s model.Spec) {
	if len(c.HiddenSizes) != 4 || c.HiddenSizes[3] != 8*c.HiddenSizes[0] || c.Activation != "gelu" {
		return s
	}
	s.Width = c.HiddenSizes[0]
	switch {
	case slices.Equal(c.Depths, []int{3, 3, 9, 3}):
		s.Arch = "convnext_tiny"
	case slices.Equal(c.Depths, []int{3, 3, 27, 3}):
		s.Arch = map[int]string{128: "convnext_base", 192: "convnext_large"}[s.Width]
		if s.Arch == "" {
			s.Arch = "convnext_small"
		}
	}
	return s
}

// resnet is the architecture of a ResNet of transformers, or "".
func (c *config) resnet() string {
	last, bottleneck := 8*c.EmbeddingSize, c.LayerType == "bottleneck"
	if bottleneck {
		last *= 4
	}
	if len(c.HiddenSizes) != 4 || c.HiddenSizes[3] != last || c.Activation != "relu" || c.DownsampleFirst || c.DownsampleBefore {
		return ""
	}
	for _, n := range []struct {
		name       string
		bottleneck bool
		depths     []int
	}{
		{"resnet18", false, []int{2, 2, 2, 2}}, {"resnet34", false, []int{3, 4, 6, 3}},
		{"resnet50", true, []int{3, 4, 6, 3}}, {"resnet101", true, []int{3, 4, 23, 3}}, {"resnet152", true, []int{3, 8, 36, 3}},
	} {
		if n.bottleneck == bottleneck && slices.Equal(n.depths, c.Depths) {
			return n.name
		}
	}
	return ""
}
