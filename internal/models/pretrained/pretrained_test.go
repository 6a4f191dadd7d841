package pretrained

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

// The files of published networks, without what says nothing of network and pixels.
var described = map[string]struct {
	config, processor string
	spec              model.Spec
	want              pixels
}{
	"facebook/dinov2-small": {
		`{"hidden_act": "gelu", "hidden_size": 384, "image_size": 518, "mlp_ratio": 4, "model_type": "dinov2", "num_attention_heads": 6, "num_hidden_layers": 12, "patch_size": 14, "use_swiglu_ffn": false}`,
		`{"crop_size": {"height": 224, "width": 224}, "do_center_crop": true, "do_normalize": true, "do_rescale": true, "do_resize": true, "image_mean": [0.485, 0.456, 0.406], "image_processor_type": "BitImageProcessor", "image_std": [0.229, 0.224, 0.225], "resample": 3, "rescale_factor": 0.00392156862745098, "size": {"shortest_edge": 256}}`,
		model.Spec{Arch: "vit_s14", Width: 384},
		pixels{224, 256, "crop_down", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"facebook/dinov2-with-registers-base": {
		`{"hidden_act": "gelu", "hidden_size": 768, "mlp_ratio": 4, "model_type": "dinov2_with_registers", "num_attention_heads": 12, "num_hidden_layers": 12, "num_register_tokens": 4, "patch_size": 14}`,
		`{"crop_size": {"height": 224, "width": 224}, "image_processor_type": "BitImageProcessor", "image_mean": [0, 0, 0], "image_std": [1, 1, 1], "size": {"shortest_edge": 256}}`,
		model.Spec{Arch: "vit_b14", Width: 768, Registers: 4},
		pixels{224, 256, "crop_down", "bicubic", []float64{0, 0, 0}, []float64{1, 1, 1}},
	},
	"google/vit-base-patch16-224": {
		`{"hidden_act": "gelu", "hidden_size": 768, "image_size": 224, "intermediate_size": 3072, "model_type": "vit", "num_attention_heads": 12, "num_hidden_layers": 12, "patch_size": 16}`,
		`{"do_normalize": true, "do_resize": true, "image_mean": [0.5, 0.5, 0.5], "image_std": [0.5, 0.5, 0.5], "size": 224}`,
		model.Spec{Arch: "vit_b16", Width: 768},
		pixels{224, 224, "squeeze", "exact", []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}},
	},
	"microsoft/resnet-50": {
		`{"depths": [3, 4, 6, 3], "downsample_in_first_stage": false, "embedding_size": 64, "hidden_act": "relu", "hidden_sizes": [256, 512, 1024, 2048], "layer_type": "bottleneck", "model_type": "resnet"}`,
		`{"crop_pct": 0.875, "do_normalize": true, "do_resize": true, "feature_extractor_type": "ConvNextFeatureExtractor", "image_mean": [0.485, 0.456, 0.406], "image_std": [0.229, 0.224, 0.225], "resample": 3, "size": 224}`,
		model.Spec{Arch: "resnet50", Width: 64},
		pixels{224, 256, "crop_down", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"timm/resnet50.a1_in1k": {
		`{"architecture": "resnet50", "pretrained_cfg": {"input_size": [3, 224, 224], "test_input_size": [3, 288, 288], "interpolation": "bicubic", "crop_pct": 0.95, "crop_mode": "center", "mean": [0.485, 0.456, 0.406], "std": [0.229, 0.224, 0.225]}}`,
		"",
		model.Spec{Arch: "resnet50", Width: 64},
		pixels{224, 235, "crop", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"openai/clip-vit-base-patch32": {
		`{"model_type": "clip", "projection_dim": 512, "vision_config": {"model_type": "clip_vision_model", "patch_size": 32}}`,
		`{"crop_size": 224, "do_center_crop": true, "do_normalize": true, "do_resize": true, "feature_extractor_type": "CLIPFeatureExtractor", "image_mean": [0.48145466, 0.4578275, 0.40821073], "image_std": [0.26862954, 0.26130258, 0.27577711], "resample": 3, "size": 224}`,
		model.Spec{Arch: "clip_b32", Width: 768},
		pixels{224, 224, "crop_down", "bicubic", []float64{0.48145466, 0.4578275, 0.40821073}, []float64{0.26862954, 0.26130258, 0.27577711}},
	},
	"laion/CLIP-ViT-B-32-laion2B-s34B-b79K": {
		`{"model_type": "clip", "projection_dim": 512, "vision_config": {"hidden_act": "gelu", "patch_size": 32}}`,
		`{"image_processor_type": "CLIPImageProcessor", "image_mean": [0.5, 0.5, 0.5], "image_std": [0.5, 0.5, 0.5], "size": {"shortest_edge": 224}}`,
		model.Spec{Arch: "openclip_b32", Width: 768},
		pixels{224, 224, "crop_down", "bicubic", []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}},
	},
	"google/siglip2-base-patch16-224": {
		`{"model_type": "siglip", "vision_config": {"model_type": "siglip_vision_model"}}`,
		`{"do_normalize": true, "do_rescale": true, "do_resize": true, "image_mean": [0.5, 0.5, 0.5], "image_processor_type": "SiglipImageProcessor", "image_std": [0.5, 0.5, 0.5], "resample": 2, "rescale_factor": 0.00392156862745098, "size": {"height": 224, "width": 224}}`,
		model.Spec{Arch: "siglip_b16", Width: 768},
		pixels{224, 224, "squeeze", "exact", []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}},
	},
	"facebook/dinov3-vits16-pretrain-lvd1689m": {
		`{"hidden_act": "gelu", "hidden_size": 384, "intermediate_size": 1536, "model_type": "dinov3_vit", "num_attention_heads": 6, "num_hidden_layers": 12, "num_register_tokens": 4, "patch_size": 16, "use_gated_mlp": false}`,
		`{"image_mean": [0.485, 0.456, 0.406], "image_processor_type": "DINOv3ViTImageProcessorFast", "image_std": [0.229, 0.224, 0.225], "resample": 2, "size": {"height": 224, "width": 224}}`,
		model.Spec{Arch: "dinov3_s16", Width: 384, Registers: 4},
		pixels{224, 224, "squeeze", "exact", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"facebook/convnext-base-224": {
		`{"depths": [3, 3, 27, 3], "hidden_act": "gelu", "hidden_sizes": [128, 256, 512, 1024], "model_type": "convnext"}`,
		`{"crop_pct": 0.875, "feature_extractor_type": "ConvNextFeatureExtractor", "image_mean": [0.485, 0.456, 0.406], "image_std": [0.229, 0.224, 0.225], "resample": 3, "size": 224}`,
		model.Spec{Arch: "convnext_base", Width: 128},
		pixels{224, 256, "crop_down", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"timm/convnext_tiny.fb_in1k": {
		`{"architecture": "convnext_tiny", "num_classes": 1000, "pretrained_cfg": {"input_size": [3, 224, 224], "interpolation": "bicubic", "crop_pct": 0.875, "mean": [0.485, 0.456, 0.406], "std": [0.229, 0.224, 0.225]}}`,
		"",
		model.Spec{Arch: "convnext_tiny"},
		pixels{224, 256, "crop", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"timm/vit_base_patch16_clip_quickgelu_224.openai": {
		`{"architecture": "vit_base_patch16_clip_quickgelu_224", "num_classes": 512, "pretrained_cfg": {"input_size": [3, 224, 224], "interpolation": "bicubic", "crop_pct": 0.9, "mean": [0.5, 0.5, 0.5], "std": [0.5, 0.5, 0.5]}}`,
		"",
		model.Spec{Arch: "clip_b16", Width: 768},
		pixels{224, 248, "crop", "bicubic", []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}},
	},
	"timm/vit_small_patch16_dinov3.lvd1689m": {
		`{"architecture": "vit_small_patch16_dinov3", "num_classes": 0, "pretrained_cfg": {"input_size": [3, 256, 256], "interpolation": "bicubic", "crop_pct": 1.0, "mean": [0.485, 0.456, 0.406], "std": [0.229, 0.224, 0.225]}}`,
		"",
		model.Spec{Arch: "dinov3_s16", Width: 384, Registers: 4},
		pixels{256, 256, "crop", "bicubic", []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}},
	},
	"timm/vit_small_patch14_reg4_dinov2.lvd142m": {
		`{"architecture": "vit_small_patch14_reg4_dinov2", "pretrained_cfg": {"input_size": [3, 518, 518], "interpolation": "bicubic", "crop_pct": 1.0, "crop_mode": "squash", "mean": [0.5, 0.5, 0.5], "std": [0.5, 0.5, 0.5]}}`,
		"",
		model.Spec{Arch: "vit_s14", Width: 384, Registers: 4},
		pixels{518, 518, "squeeze", "bicubic", []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}},
	},
}

// folder writes the files of a network, with weights that say nothing.
func folder(t *testing.T, config, processor string) string {
	return write(t, files{"config.json": config, "preprocessor_config.json": processor, "model.safetensors": "weights"})
}

// files are contents by name; empty ones are not there.
type files map[string]string

func write(t *testing.T, all files) string {
	dir := t.TempDir()
	for name, text := range all {
		if text != "" {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
	}
	return dir
}

func TestNetworksSayWhatTheyAreAndWant(t *testing.T) {
	for name, d := range described {
		n, err := Find(t.Context(), folder(t, d.config, d.processor), nil)
		require.NoError(t, err, name)
		require.NoError(t, n.loadConfig(t.Context()), name)
		assert.Equal(t, d.spec, n.spec, name)
		assert.Equal(t, d.want, *n.pixels, name)
		r, err := n.Recipe(t.Context())
		require.NoError(t, err, name)
		assert.Equal(t, "none", r.Model.Head)
		assert.Equal(t, map[bool]string{true: "mean", false: "class"}[strings.Contains(name, "resnet")], r.Model.Pool)
		assert.Equal(t, n.SHA256, r.Model.Parent)
	}
}

func TestWhatIsNoNetwork(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("runs", 0o700))
	require.NoError(t, os.MkdirAll("models--a--b/snapshots", 0o700))
	for want, text := range map[string]string{
		"is missing": filepath.Join(t.TempDir(), "none"), "runs/none@main would be": "runs/none", "r50.safetensors is missing:": "weights/r50.safetensors",
		"is named OWNER/NAME": "dinov2-small", "OWNER/NAME, such as": "https://example.com/a/b", "give the name a/b": "models--a--b",
		"has no file model.safetensors": write(t, files{"config.json": "{}"}),
	} { // without a question to anybody
		_, err := Find(t.Context(), text, nil)
		assert.ErrorContains(t, err, want)
	}
	n, err := Find(t.Context(), t.TempDir(), nil)
	require.NoError(t, err)
	assert.Nil(t, n, "an empty folder is not a network")
}

// Pods have no other disk.
func TestNetworksInAnObjectStore(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	d := described["google/vit-base-patch16-224"]
	dir := folder(t, d.config, d.processor)
	for _, address := range []string{"file://" + dir, "file://" + dir + "/model.safetensors"} {
		n, err := Find(t.Context(), address, nil)
		require.NoError(t, err)
		r, err := n.Recipe(t.Context())
		require.NoError(t, err)
		assert.Equal(t, []any{"vit_b16", "squeeze", address}, []any{r.Model.Arch, r.Data.Fit, r.Model.Pretrained})
		assert.True(t, Shared(address))
	}
	n, err := Find(t.Context(), "file://"+t.TempDir(), nil)
	require.NoError(t, err)
	assert.Nil(t, n, "a folder of metrix, perhaps")
	assert.False(t, Shared(dir))
	assert.True(t, Shared("facebook/dinov2-small"))
	assert.False(t, Shared("weights/r50.safetensors"))
}

// Files of strangers are errors at worst.
func FuzzConfig(f *testing.F) {
	for _, d := range described {
		f.Add([]byte(d.config), []byte(d.processor))
	}
	f.Add([]byte(openCLIPViT), []byte(`{"weight_map": {"a": "b"}}`))
	f.Add([]byte(openCLIPSigLIP), []byte(`{"image_processor": {"size": [8, 8]}}`))
	f.Fuzz(func(t *testing.T, text, more []byte) {
		d, _ := describeConfig(text)
		d.describeProcessor("preprocessor_config.json", more)
		d.describeProcessor("processor_config.json", more)
		for _, d := range []description{d, describeOpenCLIP(text)} {
			require.True(t, d.modelRefusal != nil || d.spec.Arch != "")
		}
		names, _ := shardNames(more)
		for _, name := range names {
			require.Equal(t, name, filepath.Base(name))
		}
	})
}
