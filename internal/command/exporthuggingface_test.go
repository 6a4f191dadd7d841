package command

import (
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// exportable are networks of every family, with every head and pooling that timm can compute: model, then data.
var exportable = [][2]string{
	{"arch: resnet18, dim: 16", "size: 32, resize: 37"},
	{"arch: resnet18, norm: group, pool: mean, head: residual", "size: 64, width: 32, resize: 72, fit: squeeze"},
	{"arch: vit4, width: 32, dim: 8, lora: 2, pretrained: elsewhere", "size: 32, filter: exact"},
	{"arch: vit_s16, width: 24, pool: mean, head: none", "size: 128, width: 32, resize: 128, fit: squeeze"},
	{"arch: vit_s14, width: 64, registers: 4, head: residual", "size: 28, resize: 33, fit: crop_down"},
	{"arch: dinov3_s16, width: 64, registers: 4, dim: 8", "size: 32, filter: lanczos"},
	{"arch: dinov3_b16, width: 64, registers: 4, pool: mean, dim: 8", "size: 48, width: 32, resize: 48, fit: squeeze"},
	{"arch: clip_b32, width: 96, head: residual", "size: 64, resize: 64, fit: crop_down"},
	{"arch: openclip_b16, width: 96, pool: mean, dim: 8", "size: 32"},
	{"arch: openclip_l14, width: 32, head: none", "size: 28"},
	{"arch: siglip_b16, width: 64, dim: 8", "size: 32, resize: 32, fit: squeeze"},
	{"arch: siglip_b32, width: 32, pool: mean, dim: 8", "size: 64, filter: exact"},
	{"arch: resnet18, inner_blocks: yes, dim: 16", "size: 32"},
	{"arch: vit_s14, width: 64, registers: 4, inner_blocks: yes, head: residual, dim: 64", "size: 28, resize: 33, fit: crop_down"},
	{"arch: dinov3_s16, width: 64, registers: 4, inner_blocks: yes, dim: 8", "size: 32"},
	{"arch: clip_b32, width: 96, inner_blocks: yes, dim: 8", "size: 64, resize: 64, fit: squeeze"},
	{"arch: siglip_b16, width: 64, inner_blocks: yes, dim: 8", "size: 32"},
	{"arch: convnext_tiny, width: 16, head: residual", "size: 32"},
	{"arch: convnext_small, width: 8, pool: mean, head: norm_linear, dim: 8", "size: 32"},
	{"arch: resnet18, pool: max, dim: 16", "size: 64"},
	{"arch: convnext_tiny, width: 8, pool: max, head: norm_linear, dim: 8", "size: 64"},
}

// disturbed is a checkpoint in which no tensor has the value with which it starts.
func disturbed(t *testing.T, model, data string) string {
	t.Helper()
	if !strings.Contains(data, "filter") {
		data += ", filter: bicubic"
	}
	return disturbedOn(t, model, data, "name: gorgonia")
}

// disturbedOn is disturbed with the keys of an engine.
func disturbedOn(t *testing.T, model, data, engine string) string {
	t.Helper()
	r, err := recipe.Parse("test", fmt.Appendf(nil, "{name: net, model: {%s}, data: {%s}, engine: {%s}}", model, data, engine), nil)
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params, buffers := make([]float32, n.NumParams()), make([]float32, n.NumBuffers())
	n.Init(params, buffers, 1)
	for _, block := range [][]float32{params, buffers} {
		for i := range block {
			block[i] += float32(0.02 * math.Sin(float64(i%9973*(i%977))))
		}
	}
	dir := t.TempDir()
	m := checkpoint.Manifest{Run: "net", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: 7}
	_, err = checkpoint.Save(dir, m, map[string][]checkpoint.Tensor{"model": weights.Tensors(n, params, buffers)}, 1)
	require.NoError(t, err)
	return dir
}

// patterned writes a wide and a tall image.
func patterned(t *testing.T) (folder string, files []string) {
	folder = t.TempDir()
	for i, size := range []image.Point{{101, 76}, {70, 93}} {
		img := image.NewRGBA(image.Rectangle{Max: size})
		for p := range size.X * size.Y {
			x, y := p%size.X, p/size.X
			img.Set(x, y, color.RGBA{uint8(x * y), uint8(5*x + 90*i), uint8(y * y), 255})
		}
		files = append(files, filepath.Join(folder, fmt.Sprint(i, ".png")))
		f, err := os.Create(files[i])
		require.NoError(t, err)
		require.NoError(t, png.Encode(f, img))
		require.NoError(t, f.Close())
	}
	return folder, files
}

// metrix loads what it has exported, and computes the same bits. With METRIX_TIMM_PYTHON (make huggingface-check), timm, transformers
// and sentence-transformers run the code of the model card, and come within 1e-4.
func TestExportToHuggingFace(t *testing.T) {
	testenv.Long(t)
	trains(t)
	images, files := patterned(t)
	embedded := func(network, file string) []float32 {
		_, errs, _, err := execute(NewMetrix(), "embed", network, images, "--out", file, "--engine", "gorgonia")
		require.NoError(t, err, errs)
		s, err := vectors.Read(file)
		require.NoError(t, err)
		return s.X
	}
	var folders []string
	for i, c := range exportable {
		run, folder := disturbed(t, c[0], c[1]), filepath.Join(t.TempDir(), fmt.Sprint(i))
		text, _, _, err := execute(newExport(), run, "--format", "huggingface", "--out", folder)
		require.NoError(t, err, c)
		require.Equal(t, strings.Contains(c[0], "dinov3"), strings.Contains(text, "needs timm 1.0.23"), c)
		require.Equal(t, embedded(run, folder+"-run.npy"), embedded(folder, folder+".npy"), c)
		require.NoError(t, os.WriteFile(folder+".txt", []byte(strings.Join(files, "\n")), 0o644))
		folders = append(folders, folder)
	}
	t.Run("Python", func(t *testing.T) {
		python := os.Getenv("METRIX_TIMM_PYTHON")
		if python == "" {
			t.Skip("set METRIX_TIMM_PYTHON to a Python with timm, transformers and sentence-transformers, as make huggingface-check does")
		}
		cmd := exec.Command(python, append([]string{"testdata/model_card.py"}, folders...)...)
		var log strings.Builder
		cmd.Env, cmd.Stderr = append(os.Environ(), "OMP_NUM_THREADS=1", "HF_HUB_OFFLINE=1", "HF_HUB_DISABLE_PROGRESS_BARS=1"), &log
		text, err := cmd.Output()
		require.NoError(t, err, log.String())
		require.NotRegexp(t, "MISSING|MISMATCH", log.String())
		for line := range strings.Lines(log.String()) { // sentence-transformers has the classifier in another module
			if strings.Contains(line, "|") && strings.Contains(line, "UNEXPECTED") {
				require.Regexp(t, `^(timm_model\.)?(fc|embedding_head|head|head\.fc)\.(weight|bias) `, line)
			}
		}
		var got map[string][]float64
		require.NoError(t, json.Unmarshal(text, &got))
		require.Len(t, got, len(folders))
		for i, folder := range folders {
			require.Len(t, got[folder], 3)
			t.Logf("%-70s transformers, timm, sentence-transformers: %.1e", exportable[i][0], got[folder])
			assert.Less(t, slices.Max(got[folder]), 1e-4, exportable[i])
		}
	})
}

func TestWhatTimmCannotComputeIsRefused(t *testing.T) {
	for want, c := range map[string][2]string{
		"does not have the architecture conv4": {"arch: conv4, width: 8", "size: 32"},
		"model.pool gem":                       {"arch: resnet18, width: 8, pool: gem", "size: 32"},
		"model.pool both":                      {"arch: vit4, width: 8, pool: both", "size: 32"},
		"model.width is 8":                     {"arch: resnet18, width: 8", "size: 32"},
		"model.head norm_linear":               {"arch: vit4, width: 8, head: norm_linear", "size: 32"},
		"model.head plain_norm":                {"arch: resnet18, head: plain_norm", "size: 32"},
		"model.pool max leaves out":            {"arch: convnext_tiny, width: 8, pool: max", "size: 32"},
		"model.pool mean leaves out":           {"arch: convnext_tiny, width: 8, pool: mean", "size: 32"},
		"only squeeze is the same":             {"arch: vit4, width: 8", "size: 32, width: 16"},
	} {
		parent := t.TempDir()
		_, _, code, err := execute(newExport(), disturbed(t, c[0], c[1]), "--format", "huggingface", "--out", filepath.Join(parent, "model"))
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "--format onnx")
		require.Equal(t, cli.ExitUsage, code)
		entries, _ := os.ReadDir(parent)
		require.Empty(t, entries)
	}
}

// The card tells of the run. A folder is replaced only if that is asked for, and one whose weights have changed has no head that metrix knows.
func TestTheFolderOfAnExport(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	run, folder := filepath.Join(w.dir, "run"), filepath.Join(w.dir, "model")
	result := w.train(t, "--out", run, "--workers=1", "--set=train.steps=2", "--set=model.arch=vit4", "--set=model.norm=layer", "--set=data.fit=crop_down")
	export := func(from string, more ...string) (string, error) {
		text, _, _, err := execute(newExport(), append([]string{from, "--format", "huggingface", "--output", folder}, more...)...)
		return text, err
	}
	text, err := export(result.Checkpoint)
	require.NoError(t, err)
	require.Contains(t, text, "BitImageProcessorPil")
	card, err := os.ReadFile(filepath.Join(folder, "README.md"))
	require.NoError(t, err)
	for _, want := range []string{result.ParameterHash, result.Recipe, "trained on 12 classes", fmt.Sprintf("| %.1f |", 100*result.Final.RecallAt1()), "timm 1.0.16 or later"} {
		require.Contains(t, string(card), want)
	}
	require.NotContains(t, string(card), "arch: vit4", "config.json has the recipe")
	metadata := strings.Split(string(card), "---\n")[1]
	require.NotRegexp(t, "pipeline_tag|transformers", metadata, "from these the Hub generates code that drops the head")
	w.train(t, "--out", run+"-2", "--from", folder, "--workers=1", "--set=train.steps=1", "--set=model.arch=vit4", "--set=model.norm=layer")

	other := disturbed(t, "arch: vit4, width: 8", "size: 16")
	_, err = export(other)
	require.ErrorContains(t, err, "--force")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "notes.txt"), nil, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "metrix.safetensors"), nil, 0o644), "as an export of format 1 has")
	first, err := os.ReadFile(filepath.Join(folder, "model.safetensors"))
	require.NoError(t, err)
	_, err = export(other, "--force")
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(folder, "notes.txt"))
	require.NoFileExists(t, filepath.Join(folder, "preprocessor_config.json"))
	beside, err := filepath.Glob(filepath.Join(folder, "*.safetensors"))
	require.NoError(t, err)
	require.Len(t, beside, 1, "timm before 1.0.29 fails on a second file")
	for _, name := range []string{"modules.json", "sentence_bert_config.json", "1_Dense/config.json", "1_Dense/model.safetensors"} {
		require.FileExists(t, filepath.Join(folder, name))
	}

	require.NoError(t, os.WriteFile(filepath.Join(folder, "model.safetensors"), first, 0o644))
	_, _, _, err = execute(NewMetrix(), "embed", folder, w.data, "--out", filepath.Join(w.dir, "x.npy"))
	require.ErrorContains(t, err, "have changed since metrix exported them")
}
