package onednn

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Runs that were begun with oneDNN's kernels can continue with ours, on any number of threads. Rows have 1 to 1600 pixels, and layers 16
// to 1088 channels, so that both whole and partial chains, panels and tiles occur.
func TestPointwiseHasTheBitsOfOneDNN(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	ours := available(t, engine.F32).(*opener)
	if !ours.lib.pointwise {
		t.Skip("these kernels are for AVX2; ONEDNN_MAX_CPU_ISA=AVX2 tests them on other processors")
	}
	without := *ours.lib
	without.pointwise = false
	for _, c := range []struct {
		model.Spec
		rows int
	}{
		{model.Spec{Arch: "resnet50", Side: 160, Dim: 272, Width: 32}, 3},
		{model.Spec{Arch: "resnet50", Side: 40, Dim: 16, Width: 16}, 27},
		{model.Spec{Arch: "vit_s16", Side: 224, Dim: 16, Width: 64}, 5},
		{model.Spec{Arch: "vit_s16", Side: 208, Dim: 16, Width: 64}, 5},
		{model.Spec{Arch: "vit4", Side: 16, Dim: 256, Width: 272}, 19},
	} {
		t.Run(fmt.Sprint(c.Arch, "/", c.Side), func(t *testing.T) {
			m, err := model.Build(c.Spec)
			require.NoError(t, err)
			want, got := stepAndEmbed(t, &opener{lib: &without, precision: engine.F32}, m, c.rows, 2), stepAndEmbed(t, ours, m, c.rows, 3)
			for name := range want {
				if !slices.EqualFunc(want[name], got[name], func(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) }) {
					t.Errorf("%s: other bits", name)
				}
			}
		})
	}
}

// stepAndEmbed returns the embeddings and gradients of a step, and the embeddings after it, when biases are no longer 0.
func stepAndEmbed(t *testing.T, e engine.Engine, m *model.Network, rows, threads int) map[string][]float32 {
	tr, x := enginetest.NewTrainer(t, e, m, rows, threads, metrix.Mix{}), noise(rows*m.Input.Size())
	tr.Step(t, x, 1e-3)
	require.NotZero(t, slices.Max(tr.Backbone.Of(tr.Sums)))
	tape, err := tr.Forward(engine.Input{Floats: x}, rows, engine.Forward{Mode: engine.Eval})
	require.NoError(t, err)
	values := map[string][]float32{"embeddings": tr.Rows, "embeddings of an evaluation": slices.Clone(tape.Embeddings())}
	for _, p := range m.Params {
		values["gradient by "+p.Name] = p.Slice(tr.Sums)
	}
	return values
}
