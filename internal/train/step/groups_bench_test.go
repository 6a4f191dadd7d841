package step_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
)

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkGroupedStep alternates steps of conv4 on 1 024 images with and without grouped negatives, and reports the ratio of their CPU times.
// The recipe is the one used for the products in docs/reference/results.md. No image is loaded.
func BenchmarkGroupedStep(b *testing.B) {
	var steps [2]func()
	for i, groups := range []string{"loss.group_classes=0", "loss.group_classes=32"} {
		r, err := recipe.Load("../../../bench/real/scaling/products.yaml", "batch.classes=512", "data.synth.classes=2484", groups)
		require.NoError(b, err)
		network, err := r.NewNetwork()
		require.NoError(b, err)
		w := workersOf(b, r, step.OnOneDNN(b), r.Batch.Shards)[0]
		batch, _ := patternBatch(w, 0, network.Input)
		steps[i] = func() {
			_, err := w.Step(b.Context(), w.place, batch)
			require.NoError(b, err)
			batch.Step++
		}
		steps[i]() // makes the programs and the workspaces
	}
	var spent [2]time.Duration
	for b.Loop() {
		for i, take := range steps {
			before := cpuTime(b)
			take()
			spent[i] += cpuTime(b) - before
		}
	}
	b.ReportMetric(spent[0].Seconds()*1e3/float64(b.N), "ungrouped-cpu-ms")
	b.ReportMetric(float64(spent[1])/float64(spent[0]), "grouped/ungrouped")
}
