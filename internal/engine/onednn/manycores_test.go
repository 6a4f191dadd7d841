package onednn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Smaller spans and postponed weight gradients change no bit. The rows are so many that two threads take several in a span.
func TestManyThreadsGiveTheBitsOfTwo(t *testing.T) {
	testenv.Long(t)
	const rows = 20
	blocked := available(t, engine.F32)
	last := blocked.(*opener).ChannelsLast()
	for i, c := range []struct {
		engine engine.Engine
		spec   model.Spec
	}{
		{blocked, model.Spec{Arch: "resnet18"}},
		{blocked, model.Spec{Arch: "conv4", Width: 32, Norm: "group"}},
		{blocked, model.Spec{Arch: "convnext_tiny", Width: 16}},
		{blocked, model.Spec{Arch: "siglip_b32", Width: 192}},
		{blocked, model.Spec{Arch: "dinov3_s16", Width: 96, LoRA: 4}},
		{last, model.Spec{Arch: "conv4", Width: 32}},
	} {
		t.Run(fmt.Sprint(i, c.spec.Arch), func(t *testing.T) {
			c.spec.Side = 64
			c.spec.Dim = 32
			m, err := model.Build(c.spec)
			require.NoError(t, err)
			m.BatchedKernels = true
			x := noise(rows * m.Input.Size())
			results := func(threads int) []float32 {
				tr := enginetest.NewTrainer(t, c.engine, m, rows, threads, metrix.Mix{})
				tr.Step(t, x, 1e-3)
				tape, err := tr.Forward(engine.Input{Floats: x}, rows, engine.Forward{Mode: engine.Eval})
				require.NoError(t, err)
				defer tape.Release()
				return slices.Concat(tr.Sums, tape.Embeddings())
			}
			require.True(t, slices.Equal(results(2), results(48)))
		})
	}
}
