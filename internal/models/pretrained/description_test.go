package pretrained

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	openCLIPViT    = `{"model_cfg": {"embed_dim": 512, "vision_cfg": {"image_size": 224, "layers": 12, "width": 768, "patch_size": 32}}}`
	openCLIPSigLIP = `{"model_cfg": {"embed_dim": 768, "vision_cfg": {"image_size": 256, "timm_model_name": "vit_base_patch16_siglip_256", "timm_pool": "map", "timm_proj": "none"}},
		"preprocess_cfg": {"mean": [0.5, 0.5, 0.5], "std": [0.5, 0.5, 0.5], "interpolation": "bicubic", "resize_mode": "squash"}}`
	halves = "data.mean=[0.5,0.5,0.5]"
)

// notes is a hub.Progress that keeps the notes.
type notes []string

func (n *notes) Note(text string) { *n = append(*n, text) }

func (*notes) Arrived(string, int64, int64) {}

// settingsOf returns the settings of a network without blanks in lists, and the notes, for a recipe that gives some keys.
func settingsOf(ctx context.Context, name string, given ...string) (settings []string, said string, err error) {
	var all notes
	n, err := Find(ctx, name, &all)
	if err != nil {
		return nil, "", err
	}
	m, err := n.Describe(ctx)
	if err != nil {
		return nil, "", err
	}
	for _, gap := range m.Gaps {
		if slices.ContainsFunc(gap.Keys, func(key string) bool { return !strings.Contains(strings.Join(given, " "), key) }) {
			return nil, "", gap.Err
		}
		all.Note(gap.Note)
	}
	settings = overrides(m.Settings)
	if m.Guess != nil {
		guessed, convention := m.Guess(n.spec.Arch)
		settings = append(settings, overrides(guessed)...)
		all.Note("guessing as for " + convention + ": " + strings.Join(overrides(guessed), " "))
	}
	return strings.Fields(strings.ReplaceAll(strings.Join(settings, " "), ", ", ",")), strings.Join(all, "\n"), nil
}

func configured(t *testing.T, all files) string {
	all["model.safetensors"] = "weights"
	return write(t, all)
}

func timm(architecture, args, cfg string) files {
	return files{"config.json": `{"architecture": "` + architecture + `", "model_args": {` + args + `}, "pretrained_cfg": {"mean": [0.5, 0.5, 0.5]` + cfg + `}}`}
}

func transformers(modelType, config, processor string) files {
	return files{"config.json": `{"model_type": "` + modelType + `"` + config + `}`, "preprocessor_config.json": processor}
}

func openCLIP(config, old, new string) files {
	return files{"open_clip_config.json": strings.Replace(config, old, new, 1)}
}

func TestFieldsAreHonoured(t *testing.T) {
	const small, clip = "vit_small_patch16_224", "vit_base_patch32_clip_224"
	for name, c := range map[string]struct {
		files
		want string
	}{
		"transformers 5": {files{"config.json": `{"model_type": "siglip"}`, "preprocessor_config.json": `{"size": 64}`,
			"processor_config.json": `{"image_processor": {"size": {"height": 96, "width": 96}, "resample": 2}}`}, "data.size=96 data.filter=exact " + halves},
		"a processor of texts": {files{"config.json": `{"model_type": "siglip"}`, "preprocessor_config.json": `{"size": 64}`,
			"processor_config.json": `{"processor_class": "SiglipProcessor"}`}, "data.size=64 data.filter=bicubic"},
		"defaults of the processor": {transformers("clip", "", `{}`), "data.fit=crop_down data.mean=[0.48145466,0.4578275,0.40821073]"},
		"a square before the crop": {transformers("vit", "", `{"feature_extractor_type": "DeiTFeatureExtractor", "size": 256, "image_mean": 0.25}`),
			"data.fit=squeeze data.resize=256 data.size=224 data.mean=[0.25,0.25,0.25]"},
		"no normalisation":   {transformers("vit", "", `{"do_normalize": false}`), "data.mean=[0,0,0] data.std=[1,1,1]"},
		"vision_config_dict": {transformers("clip", `, "vision_config_dict": {"patch_size": 16}`, `{}`), "model.arch=clip_b16"},
		"timm's older form": {files{"config.json": `{"architecture": "resnet18", "input_size": [3, 160, 160], "crop_pct": 0.95, "mean": [0.5, 0.5, 0.5]}`},
			"data.size=160 data.resize=168 data.filter=bicubic " + halves},
		"what timm writes": {timm(small, `"in_chans": 3, "num_classes": 0, "global_pool": "token", "img_size": [96, 96], "drop_path_rate": 0.1`,
			`, "fixed_input_size": true`), "model.arch=vit_s16 data.size=96"},
		"mean pooling":         {timm(small, `"global_pool": "avg", "fc_norm": false`, ""), "model.pool=mean"},
		"DINOv3, mean pooling": {timm("vit_small_patch16_dinov3", `"global_pool": "avg"`, ""), "model.pool=mean"},
		"GELU":                 {timm(clip, "", `, "tag": "laion2b"`), "model.arch=openclip_b32"},
		"QuickGELU by a note":  {timm(clip, "", `, "notes": ["natively QuickGELU"]`), "model.arch=clip_b32"},
		"QuickGELU by a tag":   {timm(clip, "", `, "tag": "openai"`), "model.arch=clip_b32"},
		"QuickGELU by name":    {timm(clip, `"act_layer": "quick_gelu"`, ""), "model.arch=clip_b32"},
		"OpenCLIP":             {openCLIP(openCLIPViT, "", ""), "model.arch=openclip_b32 data.fit=crop data.resize=224 data.mean=[0.48145466,0.4578275,0.40821073]"},
		"OpenCLIP, QuickGELU":  {openCLIP(openCLIPViT, `"embed_dim"`, `"quick_gelu": true, "embed_dim"`), "model.arch=clip_b32"},
		"OpenCLIP behind custom code": {files{"open_clip_config.json": openCLIPSigLIP, "config.json": `{"model_type": "siglip", "auto_map": {"AutoModel": "a.B"}}`},
			"model.arch=siglip_b16 data.size=256 data.fit=squeeze " + halves},
	} {
		settings, said, err := settingsOf(t.Context(), configured(t, c.files))
		require.NoError(t, err, name)
		assert.Subset(t, settings, strings.Fields(c.want), name)
		assert.Empty(t, said, name)
	}
}

func TestFieldsAreRefusedByName(t *testing.T) {
	const small = "vit_small_patch16_224"
	for want, all := range map[string]files{
		"config.json cannot be read":              {"config.json": "["},
		"config.json has neither":                 {"config.json": "null"},
		"config.json is a pointer of Git LFS":     {"config.json": "version https://git-lfs.github.com/spec/v1"},
		`model_type: "swin"`:                      transformers("swin", "", ""),
		"NaFlex":                                  transformers("siglip2", "", `{"image_processor_type": "Siglip2ImageProcessor", "max_num_patches": 256}`),
		"use_gated_mlp: true":                     transformers("dinov3_vit", `, "use_gated_mlp": true`, ""),
		"rope_theta: 10000":                       transformers("dinov3_vit", `, "rope_theta": 10000`, ""),
		"use_swiglu_ffn: true":                    transformers("dinov2", `, "use_swiglu_ffn": true`, ""),
		"layer_norm_eps: 0.001":                   transformers("vit", `, "layer_norm_eps": 0.001`, ""),
		"num_hidden_layers: 12":                   transformers("vit", `, "hidden_size": 1024`, ""),
		"patch_size: 8":                           transformers("vit", `, "patch_size": 8`, ""),
		"image_size: [448,112]":                   transformers("vit", `, "image_size": [448, 112]`, ""),
		"quantization_config":                     transformers("vit", `, "quantization_config": {"bits": 8}`, ""),
		"auto_map.AutoModel":                      transformers("vit", `, "auto_map": {"AutoModel": "a.B"}`, ""),
		"vision_config.num_attention_heads: 6":    transformers("clip", `, "vision_config": {"num_attention_heads": 6}`, ""),
		"vision_config.vision_use_head":           transformers("siglip", `, "vision_config": {"vision_use_head": false}`, ""),
		"downsample_in_bottleneck":                transformers("resnet", `, "downsample_in_bottleneck": true`, ""),
		`hidden_act: "silu"`:                      transformers("convnext", `, "hidden_act": "silu"`, ""),
		"preprocessor_config.json cannot be read": transformers("vit", "", "{"),
		"preprocessor_config.json has do_resize":  transformers("vit", "", `{"do_resize": false}`),
		"resample: 0":                             transformers("vit", "", `{"resample": 0}`),
		"rescale_factor: 1":                       transformers("vit", "", `{"rescale_factor": 1}`),
		"image_std: 0":                            transformers("vit", "", `{"image_std": 0}`),
		"size.longest_edge: 300":                  transformers("clip", "", `{"size": {"shortest_edge": 224, "longest_edge": 300}}`),
		"crop_size: 256":                          transformers("clip", "", `{"crop_size": 256}`),
		"without do_center_crop":                  transformers("clip", "", `{"do_center_crop": false}`),
		"do_flip_channel_order":                   transformers("vit", "", `{"image_processor_type": "MobileViTImageProcessor", "do_flip_channel_order": true}`),
		"does not know the default":               transformers("vit", "", `{"image_processor_type": "OtherImageProcessor"}`),
		`architecture: "convnextv2_tiny"`:         timm("convnextv2_tiny", "", ""),
		"model_args.num_heads: 12":                timm(small, `"num_heads": 12`, ""),
		`model_args.act_layer: "silu"`:            timm(small, `"act_layer": "silu"`, ""),
		`model_args.global_pool: "avg"`:           timm(small, `"global_pool": "avg"`, ""),
		"model_args.final_norm: false":            timm(small, `"final_norm": false`, ""),
		"model_args.output_stride: 8":             timm("resnet18", `"output_stride": 8`, ""),
		"pretrained_cfg.input_size: [1,28,28]":    timm("resnet18", "", `, "input_size": [1, 28, 28]`),
		`crop_mode: "border"`:                     timm("resnet18", "", `, "crop_mode": "border"`),
		"crop_pct: 1.15":                          timm("resnet18", "", `, "crop_pct": 1.15`),
		"num_classes: 1000":                       {"config.json": `{"architecture": "vit_base_patch16_clip_224", "num_classes": 1000}`},
		"vision_cfg.no_ln_pre: true":              openCLIP(openCLIPViT, `"layers"`, `"no_ln_pre": true, "layers"`),
		"vision_cfg.layers: [3,4,6,3]":            openCLIP(openCLIPViT, " 12", " [3, 4, 6, 3]"),
		"model_cfg.embed_dim: 640":                openCLIP(openCLIPViT, "512", "640"),
		`timm_proj: "linear"`:                     openCLIP(openCLIPSigLIP, "none", "linear"),
		`resize_mode: "longest"`:                  openCLIP(openCLIPSigLIP, "squash", "longest"),
	} {
		dir := configured(t, all)
		_, _, err := settingsOf(t.Context(), dir)
		assert.ErrorContains(t, err, want)
		_, said, err := settingsOf(t.Context(), dir, "model.arch", "data.size", "data.mean", "data.std")
		assert.NoError(t, err, "a recipe that says it all is not refused")
		assert.Contains(t, said, want)
	}
}

func TestGuessesAreNoted(t *testing.T) {
	for note, c := range map[string]struct {
		files
		want string
	}{
		"guessing as for ImageNet": {transformers("resnet", "", ""), "data.resize=256 data.mean=[0.485,0.456,0.406]"},
		"guessing as for SigLIP":   {transformers("siglip", `, "vision_config": {"image_size": 384}`, ""), "data.size=384 data.fit=squeeze " + halves},
		"guessing as for CLIP":     {files{"config.json": `{"architecture": "vit_base_patch32_clip_224"}`}, "data.resize=224 data.filter=bicubic"},
		`global_pool: "avg"`:       {files{"config.json": `{"architecture": "vit_small_patch16_dinov3", "global_pool": "avg", "mean": 0.5}`}, halves},
	} {
		settings, said, err := settingsOf(t.Context(), configured(t, c.files))
		require.NoError(t, err, note)
		assert.Subset(t, settings, strings.Fields(c.want), note)
		assert.Contains(t, said, note)
	}
}

func TestWeightsBesideAnotherConfig(t *testing.T) {
	dir := write(t, files{"config.json": `{"database": "shop"}`, "own.safetensors": safetensors(t, conv4(t))})
	settings, said, err := settingsOf(t.Context(), filepath.Join(dir, "own.safetensors"))
	require.NoError(t, err)
	assert.Contains(t, settings, "model.arch=conv4")
	assert.Contains(t, said, "config.json beside the weights describes no model")
	assert.Contains(t, said, "guessing as for ImageNet")
}

// What no recipe can hold is blamed on the model, and not on an option that nobody gave.
func TestValuesOutOfRange(t *testing.T) {
	n, err := Find(t.Context(), configured(t, transformers("vit", "", `{"size": 2}`)), nil)
	require.NoError(t, err)
	_, err = n.Recipe(t.Context())
	require.ErrorContains(t, err, "the model in "+n.Name)
	assert.NotContains(t, err.Error(), "--set")
}
