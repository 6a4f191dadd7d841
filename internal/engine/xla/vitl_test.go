package xla

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/standin"
)

// The memory of an L4, an A100 and an H100, for the stand-in.
const on24GB, on40GB, on80GB = "STANDIN_MIB=22563", "STANDIN_MIB=40326", "STANDIN_MIB=81008"

// jaxGB is the traffic of one jitted step of the same ViT-L in plain JAX: bf16, unfused attention, AdamW with donated state, and this
// engine's compiler options. It was counted in the same way for one and for three blocks, and extrapolated to 24.
const jaxGB = 250

var microSetting = regexp.MustCompile(`batch.micro=\d+`)

// advisedFor24GB is the setting that a dry run names.
func advisedFor24GB(t testing.TB, recipe string) string {
	setting := microSetting.FindString(planOf(t, 1, recipe, gpumemory.CommonCards()[0]).GPUFit[0])
	require.NotEmpty(t, setting)
	return setting
}

// BenchmarkViTL prints the table of a large model in README.md, and fails if a figure misses its budget. It counts, and times nothing. It needs
// about 8 GB of memory.
func BenchmarkViTL(b *testing.B) {
	card, machine := newTarget(b), standin.New(b)
	at224 := plainTuning + " model.arch=vit_l14"
	at336 := at224 + " data.size=336 data.resize=336"
	micro224, micro336 := advisedFor24GB(b, at224), advisedFor24GB(b, at336)
	table := "| | metrix | plain JAX |\n|---|---|---|\n"
	row := func(what string, got, least, most float64, jax any) {
		table += fmt.Sprintf("| %s | %.3g | %v |\n", what, got, jax)
		assert.True(b, least <= got && got <= most, "%s: %.3g is not between %v and %v", what, got, least, most)
	}
	count := func(gib int, recipe string) (gb, programs float64) {
		defer debug.FreeOSMemory()
		x := openIdleRun(b, 1, gib, true, recipe)
		x.step(b)
		x.reset()
		x.step(b)
		total := x.cost(b, card, func(string) bool {
			programs++
			return true
		})
		return total.bytes / 1e9, programs
	}
	gb, programs := count(80, at224)
	row("memory traffic of a step at 224 pixels, GB", gb, 100, 200, jaxGB)
	gb, _ = count(22, at224+" "+micro224)
	row("the same on 24 GB, with the advised `"+micro224+"`", gb, 100, 350, "")
	row("distinct programs of a step", programs, 1, 16, 1)

	const fourBlocks = "vit4 model.width=1024 data.size=32 batch.classes=2"
	peak := float64(peakOf(b, machine, 1, plainTuning+" model.arch="+fourBlocks, untraced))
	row("peak bytes for a weight, in four blocks with few activations", peak/float64(networkOf(b, fourBlocks).NumParams()), 16, 26, "")
	for _, c := range []struct{ what, recipe, card string }{
		{"at 224 pixels", at224, on80GB},
		{"at 336 pixels on 24 GB, with the advised `" + micro336 + "`", at336 + " " + micro336, on24GB},
	} {
		peak := float64(peakOf(b, machine, 1, c.recipe, c.card, untraced))
		row("peak "+c.what+", GiB", peak/(1<<30), 10, 23, "")
		row("the dry run's estimate over that peak", float64(planOf(b, 1, c.recipe).GPUBytes())/peak, 1, 1.2, "")
	}
	fmt.Print(table)
	b.ReportMetric(0, "ns/op")
}

// BenchmarkForwardPasses counts the forward passes in a step of sop/vit_l14_8gpu, which has eight shards, on one GPU. It needs about 6 GB
// of memory.
func BenchmarkForwardPasses(b *testing.B) {
	x := openIdleRun(b, 1, 80, true, "sop/vit_l14_8gpu")
	x.step(b)
	forward := slices.MaxFunc(x.programs, func(p, q *idleProgram) int { return len(p.results) - len(q.results) })
	require.Equal(b, 8, forward.runs)
	b.ReportMetric(float64(forward.runs), "passes")
}

// BenchmarkLargestRecipe takes steps of sop/vit_l14_8gpu, with its 16 images on each GPU. XLA's allocator takes more of the host for larger
// cards, so there are fewer of those. It needs about 11 GB of memory.
func BenchmarkLargestRecipe(b *testing.B) {
	machine := standin.New(b)
	for _, c := range []struct {
		card string
		gpus int
	}{{on80GB, 4}, {on40GB, 4}, {on24GB, 8}} {
		recipe := fmt.Sprint("sop/vit_l14_8gpu batch.classes=", 16*c.gpus)
		peak := peakOf(b, machine, c.gpus, recipe, c.card, untraced)
		b.Logf("%v: a peak of %d MiB, and an estimate of %d MiB", c, peak>>20, planOf(b, c.gpus, recipe).GPUBytes()>>20)
	}
	b.ReportMetric(0, "ns/op")
}
