package embed_test

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/embed"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func Example() {
	e, err := embed.Open(context.Background(), "facebook/dinov2-small")
	if err != nil {
		log.Fatal(err)
	}
	defer e.Close()
	var pictures []image.Image
	for _, path := range []string{"shoe.jpg", "boot.jpg"} {
		file, err := os.ReadFile(path)
		if err != nil {
			log.Fatal(err)
		}
		picture, err := e.Decode(file)
		if err != nil {
			log.Fatal(err)
		}
		pictures = append(pictures, picture)
	}
	vectors, err := e.Embed(pictures)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(vectors), "vectors of", e.Dim(), "values")
}

// run writes a checkpoint of a small network. set overrides keys of its recipe.
func run(t *testing.T, set ...string) string {
	r, err := recipe.Parse("small", []byte("{model: {arch: conv4, width: 8, dim: 6}, data: {size: 32}}"), set)
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params, buffers := make([]float32, n.NumParams()), make([]float32, n.NumBuffers())
	n.Init(params, buffers, 1)
	m := checkpoint.Manifest{Run: "small", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: 1, Seed: 1}
	path, err := checkpoint.Save(t.TempDir(), m, map[string][]checkpoint.Tensor{"model": weights.Tensors(n, params, buffers)}, 1)
	require.NoError(t, err)
	return path
}

func picture(w, h int, c color.Color) image.Image {
	img := image.NewNRGBA(image.Rect(0, 0, w, h))
	for i := range w * h {
		img.Set(i%w, i/w, c)
	}
	for i := range h {
		img.Set(w/2, i, color.Black)
	}
	return img
}

func dot(a, b []float32) (sum float64) {
	for i := range a {
		sum += float64(a[i]) * float64(b[i])
	}
	return sum
}

func TestEmbed(t *testing.T) {
	e, err := embed.Open(t.Context(), run(t))
	require.NoError(t, err)
	red := picture(40, 33, color.NRGBA{200, 30, 10, 255})
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, red))
	decoded, err := e.Decode([]byte("no image"))
	require.Error(t, err)
	require.True(t, decoded == nil, "require.Nil would accept a nil pointer in the interface")
	decoded, err = e.Decode(file.Bytes())
	require.NoError(t, err)
	vectors, err := e.Embed([]image.Image{red, picture(64, 64, color.NRGBA{0, 0, 200, 128}), decoded})
	require.NoError(t, err)
	require.Len(t, vectors, 3)
	for _, v := range vectors {
		require.Len(t, v, e.Dim())
		assert.InDelta(t, 1, dot(v, v), 1e-5)
	}
	assert.Equal(t, vectors[0], vectors[2])
	assert.NotEqual(t, vectors[0], vectors[1])
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = e.EmbedContext(ended, []image.Image{red})
	require.ErrorIs(t, err, context.Canceled)
	_, calibrated := e.Threshold()
	assert.False(t, calibrated)
	gallery := retrieval.Rows{X: slices.Concat(vectors[:2]...), Dim: e.Dim(), Labels: []int32{7, 8}}
	chosen, err := e.Predict(t.Context(), retrieval.Rows{X: vectors[1], Dim: e.Dim()}, gallery)
	require.NoError(t, err)
	assert.EqualValues(t, 1, chosen[0].Index)
	_, err = e.Predict(t.Context(), gallery, retrieval.Rows{X: gallery.X, Dim: e.Dim()})
	assert.ErrorContains(t, err, "each with a label")
	none, err := e.Embed(nil)
	require.NoError(t, err)
	assert.Empty(t, none)
	_, err = e.Embed([]image.Image{red, nil})
	assert.ErrorContains(t, err, "image 1 has no pixels")
	require.NoError(t, e.Close())
}

func TestOpenSaysWhatIsMissing(t *testing.T) {
	_, err := embed.Open(t.Context(), t.TempDir())
	assert.ErrorContains(t, err, "holds no checkpoint")
}

// bareWeights writes a pretrained model that has neither a run nor a configuration.
func bareWeights(t *testing.T) string {
	n, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 2})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "bare.safetensors")
	var content bytes.Buffer
	require.NoError(t, checkpoint.WriteTensors(&content, weights.Tensors(n, make([]float32, n.NumParams()), make([]float32, n.NumBuffers()))))
	require.NoError(t, os.WriteFile(file, content.Bytes(), 0o600))
	return file
}

func TestNotesSayWhatWasGuessed(t *testing.T) {
	e, err := embed.Open(t.Context(), bareWeights(t))
	require.NoError(t, err)
	require.Len(t, e.Notes(), 2)
	assert.Contains(t, e.Notes()[0], "guessing as for ImageNet")
	assert.Contains(t, e.Notes()[1], "the head is not used")
	require.NoError(t, e.Close())
}

func TestNotesSayWhyAModelInBF16ComputesInF32(t *testing.T) {
	if devices.CanUseGPUs() || devices.Visible() > 0 {
		t.Skip("needs a machine without GPUs and their engines")
	}
	onednn.ISA() // This starts oneDNN, so that the limit below does not outlast the test.
	t.Setenv("ONEDNN_MAX_CPU_ISA", "AVX512_CORE")
	for precision, notes := range map[string]string{"f32": "^$", "bf16": `^computing on the CPU with \w+ in f32; bf16 is [^\n]+$`} {
		e, err := embed.Open(t.Context(), run(t, "engine.precision="+precision))
		require.NoError(t, err)
		assert.Regexp(t, notes, strings.Join(e.Notes(), "\n"))
		require.NoError(t, e.Close())
	}
}

func TestOnlyAModelWithoutARunTakesTheDefaultPrecision(t *testing.T) {
	ofPretrained := "f32"
	if devices.FastBF16(recipe.Default(), "") {
		ofPretrained = "bf16"
	}
	pretrained := bareWeights(t)
	for network, precision := range map[string]string{run(t, "model.pretrained="+pretrained): "f32", pretrained: ofPretrained} {
		e, err := embed.Open(t.Context(), network)
		require.NoError(t, err)
		assert.Equal(t, precision == "bf16", strings.Contains(embed.EngineOf(e), ", bf16"), embed.EngineOf(e))
		require.NoError(t, e.Close())
	}
}
