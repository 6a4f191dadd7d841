package enginetest

import (
	_ "embed"
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

//go:embed testdata/resnet50.json
var resnet50Steps []byte

//go:embed testdata/vit4.json
var vit4Steps []byte

// recorded is what bench/peers/resnet50_golden.py or vit_golden.py wrote: PyTorch in double precision.
type recorded struct {
	Torch      string
	Losses     []float64
	Embeddings []float32
	Gradients  [][2]float64 // for each parameter: the gradient's norm, and its dot product with a fixed unit vector
	Changes    [][2]float64 // likewise for each parameter's change over all steps
}

// uniform returns element i of the sequence that the Python script's function uniform returns.
func uniform(i int) float64 {
	h := uint64(i) * 2654435761 & math.MaxUint32
	h ^= h >> 15
	h = h * 2246822519 & math.MaxUint32
	h ^= h >> 13
	return float64(h)/(1<<31) - 1
}

func startByFormula(m *model.Network, params []float32) {
	for _, p := range m.Params {
		fan := p.Size
		if len(p.Shape) > 1 {
			fan /= p.Shape[1]
		}
		view := p.Slice(params)
		for i := range view {
			u := uniform(p.Offset + i)
			switch p.Start {
			case model.Kaiming, model.Small:
				view[i] = float32(u * math.Sqrt(6/float64(fan)))
			case model.One:
				view[i] = float32(1 + 0.2*u)
			case model.Zero:
				view[i] = float32(0.1 * u)
			}
		}
	}
}

// digest is the script's function of that name, of one tensor.
func digest(x []float32, i, salt int) (length, along float64) {
	var square, unit float64
	for j, value := range x {
		u, v := uniform(salt+1000003*i+j), float64(value)
		square += v * v
		along += v * u
		unit += u * u
	}
	return math.Sqrt(square), along / math.Sqrt(unit)
}

// compare returns the largest difference of a digest, relative to the tensor's length, and the
// difference over all tensors, relative to the length of all. It leaves out tensors whose names end in without.
func compare(m *model.Network, block []float32, want [][2]float64, salt int, without string) (worst float64, at string, whole float64) {
	var diff, size float64
	for i, p := range m.Params {
		if without != "" && strings.HasSuffix(p.Name, without) {
			continue
		}
		length, along := digest(p.Slice(block), i, salt)
		d := math.Hypot(length-want[i][0], along-want[i][1])
		diff += d * d
		size += want[i][0] * want[i][0]
		if d /= want[i][0]; d > worst {
			worst, at = d, p.Name
		}
	}
	return worst, at, math.Sqrt(diff / size)
}

// stepsOfResNet compares three steps of a ResNet-50 on a single-precision engine with PyTorch's steps in double precision:
// embeddings, losses, gradients of every layer, parameters. Adam divides by the size of a gradient, so where a
// gradient is all but zero its rounding decides; hence the wider tolerance of the changes. Rounding also flips some ReLUs:
// a change of the input in its last bit moves the error of the gradients between 1e-4 and 1.3e-3.
func stepsOfResNet(t *testing.T, e engine.Engine) {
	steps(t, e, resnet50Steps, model.Spec{Arch: "resnet50", Side: 64, Dim: 512}, "", 3e-3, 5e-2)
}

// gradientsOfResNet is the first of those steps, for the engines of GPUs where a CPU stands in and takes half a minute for each.
// testUpdates holds their updates to the host's bits.
func gradientsOfResNet(t *testing.T, e engine.Engine) {
	steps(t, e, resnet50Steps, model.Spec{Arch: "resnet50", Side: 64, Dim: 512}, "", 3e-3, 0)
}

// stepsOfTransformer is stepsOfResNet with a small vision transformer of timm. Softmax ignores what is added to all keys
// alike, so the true gradient with respect to the bias of the keys is 0, and Adam moves it as rounding decides.
func stepsOfTransformer(t *testing.T, e engine.Engine) {
	steps(t, e, vit4Steps, model.Spec{Arch: "vit4", Side: 24, Dim: 6, Width: 24}, "attn.qkv.bias", 1e-3, 1e-3)
}

// steps repeats recorded steps, or only the first if mostChanges is 0.
func steps(t *testing.T, e engine.Engine, record []byte, spec model.Spec, without string, mostGradients, mostChanges float64) {
	if testing.Short() {
		return
	}
	var want recorded
	require.NoError(t, json.Unmarshal(record, &want))
	m, err := model.Build(spec)
	require.NoError(t, err)
	const rows = 4
	tr := NewTrainer(t, e, m, rows, 2, metrix.Mix{})
	copy(tr.Labels, []int32{0, 0, 1, 1})
	startByFormula(m, tr.Weights)
	tr.Version++
	first := tr.Params(t)
	x := make([]float32, rows*m.Input.Size())
	for i := range x {
		x[i] = float32(1.7 * uniform(1<<31+i))
	}
	for step, loss := range want.Losses {
		got := tr.Step(t, x, 1e-3)
		t.Logf("step %d: loss %.7f, PyTorch %.7f", step, got, loss)
		if step == 0 {
			assert.InEpsilon(t, loss, got, 1e-4)
			firstStep(t, tr, &want, mostGradients)
		}
		if mostChanges == 0 {
			return
		}
	}
	changes := tr.Params(t)
	for i, v := range first {
		changes[i] -= v
	}
	worst, at, whole := compare(m, changes, want.Changes, 1<<33, without)
	t.Logf("changes of parameters differ by %.2g at most (%s) and %.2g in all", worst, at, whole)
	assert.LessOrEqual(t, whole, mostChanges, "changes of parameters")
}

// firstStep compares embeddings and gradients.
func firstStep(t *testing.T, tr *Trainer, want *recorded, most float64) {
	embeddings := distance(tr.Rows, want.Embeddings)
	assert.LessOrEqual(t, embeddings, 1e-4, "embeddings")
	worst, at, whole := compare(tr.network, tr.Sums, want.Gradients, 1<<32, "")
	t.Logf("embeddings differ by %.2g, gradients by %.2g at most (%s) and %.2g in all", embeddings, worst, at, whole)
	assert.LessOrEqual(t, worst, 1e-2, "gradient with respect to %s", at)
	assert.LessOrEqual(t, whole, most, "gradients")
}
