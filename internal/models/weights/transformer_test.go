package weights

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// packaged is what bench/peers/vit_golden.py records of a file that a Python package writes.
type packaged struct {
	Name, Arch      string
	Side, Registers int
	Tensors         []struct {
		Name  string
		Shape []int
	}
	Output []float64 // the class token behind the last norm, for two images
}

func recordedFiles(t *testing.T, name string, count int) []packaged {
	raw, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	var recorded struct{ Files []packaged }
	require.NoError(t, json.Unmarshal(raw, &recorded))
	require.Len(t, recorded.Files, count)
	return recorded.Files
}

// uniform is the script's function of that name.
func uniform(i int) float64 {
	h := uint64(i) * 2654435761 & math.MaxUint32
	h ^= h >> 15
	h = h * 2246822519 & math.MaxUint32
	h ^= h >> 13
	return float64(h)/(1<<31) - 1
}

// file makes the tensors as the script does.
func (p packaged) file() (tensors []checkpoint.Tensor) {
	offset := 0
	for _, t := range p.Tensors {
		size, fan := 1, 1
		for i, d := range t.Shape {
			size *= d
			if i > 0 {
				fan *= d
			}
		}
		data := make([]float32, size)
		for i := range data {
			u := uniform(offset + i)
			switch {
			case len(t.Shape) > 1:
				u *= math.Sqrt(3 / float64(fan))
			case strings.HasSuffix(t.Name, "weight"), strings.HasSuffix(t.Name, "gamma"), strings.HasSuffix(t.Name, "lambda1"):
				u = 1 + 0.2*u
			default:
				u *= 0.1
			}
			data[i] = float32(u)
		}
		offset += size
		tensors = append(tensors, checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: data})
	}
	return tensors
}

// Files of timm, of Hugging Face and of DINOv2's authors give the networks of these packages.
func TestTransformersOfOthers(t *testing.T) {
	for _, p := range recordedFiles(t, "transformers.json", 5) {
		t.Run(p.Name, func(t *testing.T) {
			n, params, _ := network(t, model.Spec{Arch: p.Arch, Side: p.Side, Dim: 4, Width: 24, Registers: p.Registers})
			report, err := Apply(n, params, nil, p.file())
			require.NoError(t, err)
			t.Log(report)
			maps, _ := recordedImages(t, n, params)
			var worst float64
			for i, want := range p.Output {
				worst = max(worst, math.Abs(want-float64(maps[i*n.Features.H])))
			}
			t.Logf("largest difference %.1e", worst)
			assert.Less(t, worst, 1e-4)
		})
	}
}

// recordedImages returns what a network makes of the script's two images.
func recordedImages(t *testing.T, n *model.Network, params []float32) (maps, embeddings []float32) {
	blocks := engine.NewBlocks(n, 0)
	copy(blocks.Weights, params)
	r, err := gorgonia.New().Open(engine.Config{Network: n, Blocks: blocks, Threads: 2})
	require.NoError(t, err)
	defer r.Close() //nolint:errcheck // memory only
	const rows = 2
	x := make([]float32, rows*n.Input.Size())
	for i := range x {
		x[i] = float32(1.7 * uniform(1<<31+i))
	}
	tape, err := r.Forward(engine.Input{Floats: x}, rows, engine.Forward{Mode: engine.Eval, Maps: true})
	require.NoError(t, err)
	defer tape.Release()
	return slices.Clone(tape.Maps()), slices.Clone(tape.Embeddings())
}

// Files of transformers and timm give the features that the makers of a network take.
func TestFamiliesOfOthers(t *testing.T) {
	for _, p := range recordedFiles(t, "families.json", 6) {
		t.Run(p.Name, func(t *testing.T) {
			spec := model.Spec{Arch: p.Arch, Side: p.Side, Width: 24, Registers: p.Registers, Head: "none"}
			if p.Arch == "convnext_tiny" {
				spec.Width = 8
			}
			spec.Dim = spec.Pooled()
			n, params, _ := network(t, spec)
			file := p.file()
			for _, f := range file {
				if p.Name == "Hugging Face's DINOv3" && qkvBias.MatchString(timmNames.Replace(f.Name)) {
					clear(f.Data)
				}
			}
			report, err := Apply(n, params, nil, file)
			require.NoError(t, err)
			t.Log(report)
			_, got := recordedImages(t, n, params)
			var worst float64
			for i, want := range p.Output {
				worst = max(worst, math.Abs(want-float64(got[i])))
			}
			t.Logf("largest difference %.1e", worst)
			assert.Less(t, worst, 1e-5)
		})
	}
}

// What does not fit is refused with the way out.
func TestTransformersThatDoNotFit(t *testing.T) {
	files := recordedFiles(t, "transformers.json", 5)
	n, params, _ := network(t, model.Spec{Arch: "vit_s14", Side: 28, Dim: 4, Width: 24})
	_, err := Apply(n, params, nil, files[1].file())
	assert.ErrorContains(t, err, "register tokens: set model.registers to 3")
	_, err = Apply(n, params, nil, files[0].file())
	assert.ErrorContains(t, err, "check model.arch")
	broken := files[3].file()
	for i := range broken {
		if strings.Contains(broken[i].Name, "key") || strings.Contains(broken[i].Name, "k_proj") {
			broken[i].Shape = []int{1}
		}
	}
	n, params, _ = network(t, model.Spec{Arch: "vit4", Side: 24, Dim: 4, Width: 24})
	_, err = Apply(n, params, nil, broken)
	assert.ErrorContains(t, err, "queries, keys and values")
	_, err = Apply(n, params, nil, []checkpoint.Tensor{{Name: "blocks.0.attn.q.weight", Data: []float32{1}}})
	assert.ErrorContains(t, err, "queries, keys and values", "a scalar has no axis to join along")
}

// The grids are those of torch.nn.functional.interpolate with mode="bicubic", which Dinov2Model uses.
func TestPlainPositionsAreThoseOfTorch(t *testing.T) {
	for from, want := range map[int][]float64{
		5: {5.17147, 4.46296, 4.91324, 4.40741, 7.0, 7.31481, 6.02195, 3.31482, 6.28566},
		2: {-1.42671, 1.0726, 5.18912, 7.68843, 0.74057, 2.68866, 5.89728, 7.84537, 4.31021, 5.3504, 7.06366, 8.10385, 6.47749, 6.96646, 7.77182, 8.26079},
	} {
		x := make([]float32, from*from)
		for i := range x {
			x[i] = float32(7 * i * i % 11)
		}
		assert.InDeltaSlice(t, want, resizeGrid(x, 1, plainBicubic(from, squareSide(len(want))), plainBicubic(from, squareSide(len(want)))), 2e-5)
	}
	n, _, _ := network(t, model.Spec{Arch: "vit4", Side: 24, Dim: 4, Width: 8})
	positions := checkpoint.Tensor{Name: "embeddings.position_embeddings", Shape: []int{1, 26, 8}, Data: make([]float32, 26*8)}
	for i := range positions.Data {
		positions.Data[i] = float32(i % 8)
	}
	got := PlainPositions(n, []checkpoint.Tensor{positions})[0]
	assert.Equal(t, []int{1, 10, 8}, got.Shape)
	assert.InDeltaSlice(t, positions.Data[:80], got.Data, 1e-5, "a constant grid stays what it is")
}
