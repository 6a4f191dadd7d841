package weights

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// varied is a network whose every parameter and statistic matters: norms scale and shift.
func varied(t testing.TB, s model.Spec) Model {
	t.Helper()
	n, params, buffers := network(t, s)
	vary(params, n.Params, random.Of(1, random.Test))
	vary(buffers, n.Buffers, random.Of(2, random.Test))
	return Model{Network: n, Params: params, Buffers: buffers, Metadata: map[string]string{"recipe_hash": "abc", "mean": "0.5"}}
}

func vary(block []float32, views []model.Param, r *random.Rand) {
	for _, p := range views {
		if p.Start == model.Kaiming {
			continue
		}
		for i := range p.Slice(block) {
			block[p.Offset+i] = map[model.Start]float32{model.One: 1}[p.Start] + float32(r.Float64()-0.5)*0.6
		}
	}
}

func images(n int, s model.Shape) []float32 {
	x, r := make([]float32, n*s.Size()), random.Of(3, random.Test)
	for i := range x {
		x[i] = float32(r.Norm())
	}
	return x
}

// embed is what our own engine computes.
func embed(t testing.TB, m Model, x []float32, n int) []float32 {
	t.Helper()
	blocks := engine.NewBlocks(m.Network, 0)
	copy(blocks.Weights, m.Params)
	copy(blocks.Buffers, m.Buffers)
	r, err := gorgonia.New().Open(engine.Config{Network: m.Network, Blocks: blocks, Threads: 2})
	require.NoError(t, err)
	defer r.Close() //nolint:errcheck // memory only
	tape, err := r.Forward(engine.Input{Floats: x}, n, engine.Forward{Mode: engine.Eval})
	require.NoError(t, err)
	return tape.Embeddings()
}

// onnxSpecs are networks that have every kind of layer between them.
var onnxSpecs = map[string]model.Spec{
	"conv4":        {Arch: "conv4", Side: 16, Dim: 6, Width: 8},
	"conv4 batch":  {Arch: "conv4", Side: 17, Dim: 6, Width: 8, Norm: "batch"},
	"resnet18":     {Arch: "resnet18", Side: 32, Dim: 6, Width: 8},
	"resnet50":     {Arch: "resnet50", Side: 33, Dim: 6, Width: 8},
	"gem":          {Arch: "conv4", Side: 24, Dim: 6, Width: 8, Pool: "gem", Head: "norm_linear"},
	"max":          {Arch: "conv4", Side: 32, Dim: 6, Width: 8, Pool: "max", Head: "plain_norm_linear"},
	"plain norm":   {Arch: "convnext_tiny", Side: 64, Dim: 64, Width: 8, Pool: "max", Head: "plain_norm"},
	"mean":         {Arch: "conv4", Side: 24, Dim: 32, Width: 8, Pool: "mean", Head: "residual"},
	"vit4":         {Arch: "vit4", Side: 24, Dim: 6, Width: 24, Registers: 2, Pool: "both"},
	"inner vit4":   {Arch: "vit4", Side: 16, Dim: 6, Width: 8, Registers: 1, InnerBlocks: true},
	"inner clip":   {Arch: "clip_b32", Side: 64, Dim: 6, Width: 24, InnerBlocks: true},
	"inner siglip": {Arch: "siglip_b32", Side: 64, Dim: 6, Width: 8, InnerBlocks: true},
	"inner dinov3": {Arch: "dinov3_s16", Side: 32, Dim: 6, Width: 24, Registers: 2, InnerBlocks: true},
	"inner resnet": {Arch: "resnet18", Side: 40, Dim: 6, Width: 8, InnerBlocks: true},
	"tall":         {Arch: "resnet18", Side: 64, ImageWidth: 32, Dim: 6, Width: 8},
	"wide dinov3":  {Arch: "dinov3_s16", Side: 32, ImageWidth: 48, Dim: 6, Width: 24},
	"vit_s14":      {Arch: "vit_s14", Side: 28, Dim: 6, Width: 8},
	"clip":         {Arch: "clip_b32", Side: 64, Dim: 6, Width: 24},
	"siglip":       {Arch: "siglip_b16", Side: 48, Dim: 6, Width: 24},
	"dinov3":       {Arch: "dinov3_s16", Side: 48, Dim: 6, Width: 24, Registers: 2},
	"convnext":     {Arch: "convnext_tiny", Side: 64, Dim: 64, Width: 8, Head: "none"},
	// At 32 pixels its last groups would be of two values, where rounding is amplified.
	"resnet18 group": {Arch: "resnet18", Side: 96, Dim: 6, Width: 8, Norm: "group"},
}

// The file, read and run by an interpreter of the standard that knows nothing of our networks, gives
// the embeddings of our engine.
func TestONNXMeansTheSame(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const rows = 2
	for name, spec := range onnxSpecs {
		t.Run(name, func(t *testing.T) {
			m := varied(t, spec)
			var file bytes.Buffer
			require.NoError(t, write(&file, ONNX, m))
			d := decode(t, file.Bytes())
			x := images(rows, m.Network.Input)
			in := newArray(rows, m.Network.Input.C, m.Network.Input.H, m.Network.Input.W)
			for i, v := range x {
				in.x[i] = float64(v)
			}
			got := interpret(t, d, in)
			want := embed(t, m, x, rows)
			require.Equal(t, []int{rows, spec.Dim}, got.dims)
			for i, v := range want {
				assert.InDelta(t, v, got.x[i], 1e-5)
			}
		})
	}
}

// The file says what it is, and holds every parameter and statistic once, bit for bit, by name.
func TestONNXStructure(t *testing.T) {
	for name, spec := range onnxSpecs {
		t.Run(name, func(t *testing.T) {
			m := varied(t, spec)
			var file bytes.Buffer
			require.NoError(t, write(&file, ONNX, m))
			d := decode(t, file.Bytes())
			assert.Equal(t, []int{8, 17}, []int{d.ir, d.opset})
			assert.Equal(t, m.Metadata, d.metadata)
			assert.Equal(t, []port{{"images", []int{-1, 3, spec.Side, cmp.Or(spec.ImageWidth, spec.Side)}}}, d.inputs)
			assert.Equal(t, []port{{"embeddings", []int{-1, spec.Dim}}}, d.output)
			names := map[string]bool{}
			for _, n := range d.nodes {
				assert.False(t, names[n.name], n.name)
				names[n.name] = true
			}
			for _, p := range Tensors(m.Network, m.Params, m.Buffers) {
				require.Contains(t, d.tensors, p.Name)
				assert.Equal(t, p.Data, d.tensors[p.Name].floats, p.Name)
				assert.Equal(t, p.Shape, d.tensors[p.Name].dims[:len(p.Shape)], p.Name)
			}
		})
	}
}

func TestONNXErrors(t *testing.T) {
	external, err := model.Assemble("net", model.Shape{C: 3, H: 8, W: 8}, []model.Layer{&model.External{Name: "mine", Out: model.Shape{C: 4, H: 1, W: 1}}}, nil)
	require.NoError(t, err)
	assert.ErrorContains(t, write(&bytes.Buffer{}, ONNX, Model{Network: external}), "layer mine is external")
	m := varied(t, small)
	m.Params[3] /= 0
	assert.ErrorContains(t, write(&bytes.Buffer{}, ONNX, m), "conv1.weight has a NaN or Inf value")
}

func TestONNXOfNoLayers(t *testing.T) {
	n, err := model.Assemble("net", model.Shape{C: 3, H: 1, W: 1}, nil, nil)
	require.NoError(t, err)
	var file bytes.Buffer
	require.NoError(t, write(&file, ONNX, Model{Network: n}))
	got := interpret(t, decode(t, file.Bytes()), array{[]int{1, 3, 1, 1}, []float64{1, 2, 3}})
	assert.Equal(t, array{[]int{1, 3}, []float64{1, 2, 3}}, got)
}

// onnxruntime computes the embeddings of our engine to 1e-4, at the sizes that are trained. Needs
// Python; see bench/peers/onnx_check.py.
func TestONNXRuntime(t *testing.T) {
	python := os.Getenv("METRIX_ONNXRUNTIME_PYTHON")
	if python == "" {
		t.Skip("set METRIX_ONNXRUNTIME_PYTHON to a Python with onnxruntime and numpy to compare with it")
	}
	const rows = 3
	specs := []model.Spec{
		{Arch: "conv4", Side: 48, Dim: 128},
		{Arch: "conv4", Side: 64, Dim: 128, Norm: "batch"},
		{Arch: "resnet18", Side: 224, Dim: 128, Width: 16},
		{Arch: "resnet18", Side: 96, Dim: 64, Width: 32, Norm: "group"},
		{Arch: "resnet50", Side: 96, Dim: 512, Width: 32},
		{Arch: "resnet18", Side: 96, Dim: 64, Width: 16, Pool: "gem", Head: "norm_linear"},
		{Arch: "vit_s14", Side: 56, Dim: 512, Width: 192, Registers: 4, Pool: "both"},
		{Arch: "clip_b32", Side: 64, Dim: 128, Width: 192},
		{Arch: "siglip_b16", Side: 64, Dim: 128, Width: 192},
		{Arch: "dinov3_s16", Side: 64, Dim: 128, Width: 192, Registers: 4},
		{Arch: "convnext_tiny", Side: 96, Dim: 128, Width: 48},
	}
	args := []string{filepath.Join("..", "..", "..", "bench", "peers", "onnx_check.py")}
	var metadata []map[string]string
	for _, spec := range specs {
		m := varied(t, spec)
		metadata = append(metadata, m.Metadata)
		dir := t.TempDir()
		x := images(rows, m.Network.Input)
		y := embed(t, m, x, rows)
		onnx, values := filepath.Join(dir, "model.onnx"), filepath.Join(dir, "values.safetensors")
		require.NoError(t, Export(onnx, ONNX, m, false))
		var b bytes.Buffer
		require.NoError(t, checkpoint.WriteTensors(&b, []checkpoint.Tensor{
			{Name: "images", Shape: []int{rows, 3, spec.Side, spec.Side}, Data: x},
			{Name: "embeddings", Shape: []int{rows, spec.Dim}, Data: y},
		}))
		require.NoError(t, os.WriteFile(values, b.Bytes(), 0o644))
		args = append(args, onnx, values)
	}
	cmd := exec.Command(python, args...)
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	require.NoError(t, err)
	results := json.NewDecoder(bytes.NewReader(text))
	for i, spec := range specs {
		var got struct {
			ONNXRuntime, Checker string
			Difference, Alone    float64
			Metadata             map[string]string
		}
		require.NoError(t, results.Decode(&got))
		t.Logf("%s %s %d: largest difference %.1e, row by row %.1e (onnxruntime %s, checker %s)",
			spec.Arch, spec.Norm, spec.Side, got.Difference, got.Alone, got.ONNXRuntime, got.Checker)
		assert.Less(t, max(got.Difference, got.Alone), 1e-4)
		assert.Equal(t, metadata[i], got.Metadata)
	}
}
