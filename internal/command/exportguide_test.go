package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image/jpeg"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/testenv"
)

// embeddedBy embeds a folder of images into a file, and returns the values.
func embeddedBy(t *testing.T, model, images, out string, flags ...string) []float32 {
	t.Helper()
	says(t, append([]string{"embed", model, images, "--out", out}, flags...)...)
	set, err := vectors.Read(out)
	require.NoError(t, err)
	return set.X
}

// With each head, in each precision and with the kernels of cached features, both kinds of export give the bits of the run and search its
// index. The command names ONNX if the file's embedding layer is not the whole head.
func TestAnExportHasTheBitsOfItsRun(t *testing.T) {
	inFolder(t)
	images, files := patterned(t)
	for i, c := range []struct {
		model, precision string
		linear, folder   bool
	}{
		{"arch: vit4, width: 64, head: residual, features: keep", "f32", true, true},
		{"arch: vit4, width: 64, head: residual, features: keep", "bf16", true, true},
		{"arch: vit4, width: 64, head: residual, drop_path: 0.1, cut: blocks.1", "bf16", true, true},
		{"arch: vit4, width: 16, head: residual, dim: 8", "f32", true, true},
		{"arch: vit4, width: 16, head: none, pool: both", "f32", true, false},
		{"arch: vit4, width: 16, head: residual, inner_blocks: yes, dim: 64", "f32", false, true},
		{"arch: vit4, width: 16, head: plain_norm", "f32", false, false},
		{"arch: resnet18, width: 8, head: residual, pool: gem", "bf16", true, false},
		{"arch: resnet18, width: 8, head: norm_linear, dim: 8", "f32", false, false},
		{"arch: conv4, width: 8, head: plain_norm_linear, dim: 8", "f32", false, false},
	} {
		run := disturbedOn(t, c.model, "size: 32, filter: bicubic", "precision: "+c.precision)
		index, file, folder := fmt.Sprint(i, ".npy"), fmt.Sprint(i, ".safetensors"), fmt.Sprint("folder", i)
		want := embeddedBy(t, run, images, index)
		require.Equal(t, !c.linear, strings.Contains(says(t, "export", run, "--out", file), "ONNX"), c)
		says(t, "export", file, "--out", "again"+file)
		exports := []string{file, "again" + file}
		if c.folder {
			says(t, "export", run, "--out", folder, "--format", "huggingface")
			exports = append(exports, folder)
		}
		for _, export := range exports {
			require.Equal(t, want, embeddedBy(t, export, images, export+".npy"), "%v as %s", c, export)
			hit := answers[serve.Results](t, "search", export, "--index", index, files[1]).Results[0].Hits[0]
			require.InDelta(t, 1, hit.Similarity, 1e-5, "%v as %s", c, export)
		}
	}
}

// Where the pixels of a run are not Pillow's, its exports have the run's. A folder that is not marked as exact, as earlier releases wrote
// it, keeps Pillow's. Each of them searches the indexes of the others.
func TestAnExportHasThePixelsOfItsRun(t *testing.T) {
	inFolder(t)
	_, files := patterned(t)
	require.NoError(t, os.Mkdir("photos", 0o777))
	for i, file := range files {
		original, err := os.ReadFile(file)
		require.NoError(t, err)
		img, err := png.Decode(bytes.NewReader(original))
		require.NoError(t, err)
		var encoded bytes.Buffer
		require.NoError(t, jpeg.Encode(&encoded, img, nil))
		require.NoError(t, os.WriteFile(fmt.Sprintf("photos/%d.jpg", i), encoded.Bytes(), 0o644))
	}
	const model = "arch: vit4, width: 16, dim: 8"
	bestDecoder := dataset.DecoderGo
	if dataset.HasTurbo() {
		bestDecoder = dataset.DecoderTurbo
	}
	pillow := embeddedBy(t, disturbed(t, model, "size: 32, filter: exact, decoder: "+bestDecoder), "photos", "pillow.npy")
	for i, data := range []string{"filter: bilinear, decoder: " + bestDecoder, "filter: exact, store: 48, decoder: " + bestDecoder, "filter: exact, decoder: go"} {
		run := disturbed(t, model, "size: 32, "+data)
		file, folder, earlier := fmt.Sprint(i, ".safetensors"), fmt.Sprint("folder", i), fmt.Sprint("earlier", i)
		says(t, "export", run, "--out", file)
		says(t, "export", run, "--out", folder, "--format", "huggingface")
		says(t, "export", run, "--out", earlier, "--format", "huggingface")
		config, err := os.ReadFile(earlier + "/config.json")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(earlier+"/config.json", bytes.Replace(config, []byte(`"exact": true,`), nil, 1), 0o644))

		want := embeddedBy(t, run, "photos", fmt.Sprint(i, ".npy"))
		if dataset.HasTurbo() {
			require.NotEqual(t, pillow, want, data)
		}
		require.Equal(t, want, embeddedBy(t, file, "photos", file+".npy"), data)
		require.Equal(t, want, embeddedBy(t, folder, "photos", folder+".npy"), data)
		require.Equal(t, pillow, embeddedBy(t, earlier, "photos", earlier+".npy"), data)
		for _, searcher := range []string{run, folder, earlier} {
			for _, index := range []string{folder + ".npy", earlier + ".npy"} {
				hit := answers[serve.Results](t, "search", searcher, "--index", index, "photos/1.jpg").Results[0].Hits[0]
				require.InDelta(t, 1, hit.Similarity, 1e-6, "%s: %s in %s", data, searcher, index)
			}
		}
	}
}

// The commands and the Python of docs/guides/export.md, and the code of the model cards, give the embeddings of metrix.
func TestTheCodeOfTheExportGuide(t *testing.T) {
	testenv.Long(t)
	python := os.Getenv("METRIX_TIMM_PYTHON")
	if python == "" {
		t.Skip("set METRIX_TIMM_PYTHON to a Python with what the guide imports, as make export-check does")
	}
	checkout, err := filepath.Abs("../..")
	require.NoError(t, err)
	guide := filepath.Join(checkout, "docs/guides/export.md")
	page, err := os.ReadFile(guide)
	require.NoError(t, err)
	_, commands, _ := strings.Cut(string(page), "```sh\n")
	commands, _, _ = strings.Cut(commands, "```")
	_, files := patterned(t)
	inFolder(t)

	// The sections of the guide that apply to a model are named by their first words.
	models := []struct{ model, data, sections string }{
		{"arch: resnet18, head: residual", "size: 32, resize: 37", "ONNX timm safetensors"},
		{"arch: resnet18, head: residual, dim: 16, pool: max", "size: 64, resize: 71, fit: crop_down, filter: lanczos", "ONNX safetensors"},
		{"arch: resnet18, head: none, pool: mean, norm: group", "size: 64, width: 32, resize: 72, fit: squeeze, filter: exact", "ONNX timm safetensors"},
		{"arch: resnet18, dim: 16, pool: gem", "size: 48, width: 64, resize: 53", "ONNX safetensors"},
		{"arch: vit_s14, width: 64, head: residual", "size: 28, resize: 28, fit: squeeze", "ONNX timm"},
		{"arch: vit_s14, width: 64, registers: 4, inner_blocks: yes, head: residual, dim: 64", "size: 28, resize: 33, fit: crop_down", "ONNX timm"},
	}
	args := []string{filepath.Join(checkout, "internal/command/testdata/export_guide.py"), guide}
	for i, c := range models {
		folder := t.TempDir()
		t.Chdir(folder)
		require.NoError(t, os.CopyFS("runs/photos", os.DirFS(disturbed(t, c.model, c.data))))
		require.NoError(t, os.Mkdir("query", 0o777))
		require.NoError(t, os.Link(files[i%2], "shoe.jpg"))
		require.NoError(t, os.Link(files[i%2], "query/shoe.png"))
		embeddedBy(t, "runs/photos", "query", "want.npy", "--precision", "f32")
		for line := range strings.Lines(commands) {
			if !strings.Contains(line, "huggingface") || strings.Contains(c.sections, "timm") {
				says(t, strings.Fields(line)[1:]...)
			}
		}
		args = append(args, folder, c.sections)
	}
	cmd := exec.CommandContext(t.Context(), python, args...)
	cmd.Env = append(os.Environ(), "OMP_NUM_THREADS=1", "HF_HUB_OFFLINE=1", "HF_HUB_DISABLE_PROGRESS_BARS=1")
	var log strings.Builder
	cmd.Stderr = &log
	text, err := cmd.Output()
	require.NoError(t, err, log.String())
	var differences []map[string][]float64
	require.NoError(t, json.Unmarshal(text, &differences))
	require.Len(t, differences, len(models))
	for i, c := range models {
		for section := range strings.FieldsSeq(c.sections) {
			require.NotEmpty(t, differences[i][section], "%s: %s", c.model, section)
			t.Logf("%s: %s: %.1e", c.model, section, differences[i][section])
			for block, difference := range differences[i][section] {
				assert.Less(t, difference, 1e-4, "%s: block %d of %s", c.model, block, section)
			}
		}
	}
}
