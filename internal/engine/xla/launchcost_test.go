package xla

import (
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/job/throughput"
)

// BenchmarkLaunch prints the host's time for a shard of a ResNet-50 beside what the estimates take as measured, and what they charge.
// A step's whole time is divided among its shards, so the work between the passes counts too.
func BenchmarkLaunch(b *testing.B) {
	const tensors = 161
	e := onStandIn(b, 8)
	one := openGPUs(b, engine.BF16, 1)
	for _, c := range []struct {
		name, recipe string
		nodes        int
	}{
		{"one_shard", "sop/multi_similarity_baseline batch.shards=1", 0},
		{"four_shards", "sop/multi_similarity_metrix_feature", 0},
		{"four_nodes", "sop/metrix_32gpu", 4},
	} {
		b.Run(c.name, func(b *testing.B) {
			gpus := one
			if c.nodes > 0 {
				gpus = e
			}
			x := openRun(b, gpus, recipeForGPUs(b, true, c.recipe))
			if c.nodes > 0 {
				x.amongNodes(c.nodes)
			}
			x.batch.Next = x.next
			for range 20 { // which compile, and record CUDA graphs
				x.step(b)
			}
			before, _ := usage(b)
			for b.Loop() {
				x.step(b)
			}
			after, _ := usage(b)
			b.ReportMetric(1e3*(after-before)/float64(b.N*x.place.Own.Count), "shard-cpu-ms")
			b.ReportMetric(1e3*throughput.Launch(tensors)/throughput.DriverMargin, "constant-ms")
			b.ReportMetric(1e3*throughput.Launch(tensors), "charged-ms")
		})
	}
}
