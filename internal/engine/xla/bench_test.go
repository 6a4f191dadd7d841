package xla

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// usage is the processor time of this process so far, and the most memory that it ever had.
func usage(b *testing.B) (seconds, mebibytes float64) {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds(), float64(u.Maxrss) / 1024
}

// BenchmarkStep is a whole training step of a worker without others.
func BenchmarkStep(b *testing.B) {
	const batch = 16
	for _, spec := range []model.Spec{{Arch: "conv4", Side: 64, Dim: 128}, {Arch: "resnet50", Side: 64, Dim: 512}} {
		b.Run(spec.Arch, func(b *testing.B) {
			m, err := model.Build(spec)
			require.NoError(b, err)
			tr := enginetest.NewTrainer(b, available(b, engine.F32), m, batch, 2, metrix.Mix{Weight: 0.4, Lambda: 0.6, Pairs: metrix.PositiveNegative})
			tr.Alone = true
			x := ramp(batch * m.Input.Size())
			tr.Step(b, x, 1e-4) // compiles the programs
			before, _ := usage(b)
			for b.Loop() {
				tr.Step(b, x, 1e-4)
			}
			after, peak := usage(b)
			b.ReportMetric(batch*float64(b.N)/(after-before), "images/cpu-s")
			b.ReportMetric(batch*float64(b.N)/b.Elapsed().Seconds(), "images/s")
			b.ReportMetric(peak, "peak-MiB")
		})
	}
}
