package xla

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// with adds a setting of XLA to options of compileOptions. The last of several entries for a name counts.
func with(options []byte, name string, on bool) []byte {
	return overridden(options, name, appendNumber(nil, truthField, protowire.EncodeBool(on)))
}

// BenchmarkDeterminism tells what it costs on a GPU that XLA does not choose algorithms by their speed, for a ResNet-50 in
// bf16: "fixed" is as the engine has it, "free" chooses among all, and "chosen" is as fixed, but with what free chooses, which XLA
// keeps as long as the process lives. same-bits is 1 if three steps leave the same parameters twice.
func BenchmarkDeterminism(b *testing.B) {
	for _, way := range []string{"fixed", "free", "chosen"} {
		b.Run(way, func(b *testing.B) {
			d := available(b, engine.BF16).(*device)
			spec, batch := model.Spec{Arch: "resnet50", Side: 224, Dim: 512, Norm: "batch"}, 128
			if strings.Contains(d.path, "cpu") { // a small network on a CPU, only to see that the benchmark runs
				spec, batch = model.Spec{Arch: "conv4", Side: 16, Dim: 8, Norm: "batch"}, 8
			}
			m, err := model.Build(spec)
			require.NoError(b, err)
			x := ramp(batch * m.Input.Size())
			var tr *enginetest.Trainer
			train := func(steps int) []float32 {
				tr = enginetest.NewTrainer(b, d, m, batch, 2, metrix.Mix{Weight: 0.4, Lambda: 0.6, Pairs: metrix.PositiveNegative})
				tr.Alone = true
				for range steps {
					tr.Step(b, x, 1e-4)
				}
				return tr.Params(b)
			}
			fixed := d.options
			if way != "fixed" {
				d.options = with(fixed, "xla_gpu_deterministic_ops", false)
			}
			if way == "chosen" {
				b.Setenv("XDG_CACHE_HOME", b.TempDir()) // so that all is compiled in this process
				train(1)
				for text, compiled := range d.programs {
					d.destroy(programDestroy, compiled.loaded)
					delete(d.programs, text)
				}
				d.options = with(fixed, "xla_gpu_require_complete_aot_autotune_results", true) // it fails where a choice is missing
			}
			same := 0.0
			if slices.Equal(train(3), train(3)) {
				same = 1
			}
			for b.Loop() {
				tr.Step(b, x, 1e-4)
			}
			b.ReportMetric(float64(batch*b.N)/b.Elapsed().Seconds(), "images/s")
			b.ReportMetric(same, "same-bits")
		})
	}
}
