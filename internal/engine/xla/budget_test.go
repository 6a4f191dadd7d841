package xla

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/recipe"
	vocabulary "github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

const sopClasses = 11318

// idleRun is a lone worker that trains a shipped recipe, with the defaults for GPUs, on idle devices.
type idleRun struct {
	*idle
	trainer *step.Trainer
	place   *step.Place
	batch   step.Batch
	coming  *step.Batch       // what next has returned
	pixels  int               // bytes of an image
	phase   func(name string) // hears the end of each phase of a step
}

// newIdleRun takes a recipe with its overrides, and trains it past the steps that compile and upload the weights.
func newIdleRun(t testing.TB, devices int, recipeAndSettings string) *idleRun {
	x := openIdleRun(t, devices, 80, true, recipeAndSettings)
	x.step(t)
	x.step(t)
	x.reset()
	return x
}

func recipeForGPUs(t testing.TB, hasBF16 bool, recipeAndSettings string) *recipe.Recipe {
	words := strings.Fields(recipeAndSettings)
	known := recipe.Facts{GPU: func(*recipe.Recipe) (gpus, bf16 bool) { return true, hasBF16 }}
	r, _, _, err := recipe.Resolve("../../../recipes/"+words[0]+".yaml", words[1:], known)
	require.NoError(t, err)
	return r
}

// openIdleRun is a run before its first step, on devices of so many GiB.
func openIdleRun(t testing.TB, devices, gib int, hasBF16 bool, recipeAndSettings string) *idleRun {
	r := recipeForGPUs(t, hasBF16, recipeAndSettings)
	plugin, e := newIdle(t, devices, gib, engine.Precision(r.Engine.Precision), r.Model.Dim)
	x := openRun(t, e, r)
	x.idle = plugin
	return x
}

// openRun is a run on any engine.
func openRun(t testing.TB, e engine.Engine, r *recipe.Recipe) *idleRun {
	var err error
	o, rows := r.Optimizer, r.Batch.Classes*r.Batch.Images
	c := step.Config{
		Threads: 1, Frozen: r.Model.BatchNorm == "frozen", Rows: rows, Shards: r.Batch.Shards, LossShards: r.Loss.Shards, GradientCache: r.Batch.GradientCache == "on",
		Classes: sopClasses, Mix: step.Mix{MixConfig: r.Mix.Config(), WithinShards: r.Mix.Partners == "shard"}, Optimizer: optim.DefaultConfig(), ProxyRate: 1,
		Decay: o.WeightDecay, ClipValue: o.ClipValue, ClipNorm: o.ClipNorm, Average: o.Average, Schedule: optim.Schedule{Name: "constant", Base: o.LR, Epochs: 1}, PerEpoch: 1,
		Memory: step.Memory{Size: r.Memory.Size},
	}
	c.Network, err = r.NewNetwork()
	require.NoError(t, err)
	c.Rate, err = r.NewRate()
	require.NoError(t, err)
	c.Short, c.Scaled = r.Train.Wire == "short", r.Train.Wire == "byte"
	c.Loss, err = r.Loss.NewForm()
	require.NoError(t, err)
	x := &idleRun{phase: func(string) {}}
	c.Phase = func(name string) { x.phase(name) }
	c.Engine = e
	x.trainer, err = step.New(c)
	require.NoError(t, err)
	for _, one := range engine.Accelerators(x.trainer.Replica())[1:] {
		require.True(t, one.(accelerator).joined, "the devices must sum among themselves")
	}
	state, err := x.trainer.State()
	require.NoError(t, err)
	copy(state.Proxies, slices.Repeat([]float32{1}, len(state.Proxies)))
	rc := allreduce.DefaultConfig()
	rc.Run, rc.Generation, rc.World = "idle", 1, 1
	ring, err := allreduce.New(rc, allreduce.Memory(1)[0])
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, ring.Close()); assert.NoError(t, x.trainer.Close()) })
	x.place = step.NewPlace(ring, 0, []vocabulary.Shards{{Count: c.Shards}}, rows/c.Shards)

	size := c.Network.Input.Size()
	x.pixels = size
	images := engine.Input{Pixels: slices.Repeat([]byte{1}, rows*size), Mirrored: make([]bool, rows), Deviation: [3]float32{1, 1, 1}}
	x.batch = step.Batch{
		Items: make([]sampler.Item, rows), Loaded: true, Replaced: func() int { return 0 },
		Images: func(lo, hi int) (engine.Input, error) { return images.Slice(lo, hi, size), nil },
		Load:   func(context.Context, []float32, []sampler.Item) error { return nil },
	}
	for i := range rows {
		x.batch.Labels = append(x.batch.Labels, int32(i/r.Batch.Images))
	}
	return x
}

func (x *idleRun) step(t testing.TB) {
	batch := cmp.Or(x.coming, &x.batch)
	x.coming = nil
	_, err := x.trainer.Step(t.Context(), x.place, batch)
	require.NoError(t, err)
	x.batch.Step++
}

// next is step.Batch.Next of a loader that is never late.
func (x *idleRun) next() *step.Batch {
	coming := x.batch
	coming.Step++
	x.coming = &coming
	return x.coming
}

// cost returns the total cost of the wanted programs that the first device has run since the last reset.
func (x *idleRun) cost(t testing.TB, card *target, wanted func(text string) bool) (total cost) {
	var texts []string
	var runs []int
	for _, p := range x.programs {
		if p.runs > 0 && wanted(p.text) {
			texts, runs = append(texts, p.text), append(runs, p.runs)
		}
	}
	for i, c := range card.costsOf(t, texts) {
		total.add(c, runs[i])
	}
	return total
}

// The host queues a step of eight GPUs without waiting for them. It then reads loss and statistics, and the range of the last step's
// gradients, while the backward pass runs; only the update follows.
func TestBudgetOfAStep(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	const devices = 8
	x := newIdleRun(t, devices, "sop/metrix_8gpu data.size=32")
	x.step(t)
	t.Logf("%d executions, %d uploads, %d downloads", x.executions, x.uploads, len(x.waits))
	assert.LessOrEqual(t, x.executions, 130)
	assert.LessOrEqual(t, x.uploads, 40)
	assert.Zero(t, x.peers)
	assert.Equal(t, []int{x.executions - 1 - devices}, slices.Compact(x.waits), "all but the all-reduce and the updates are queued")
	assert.Equal(t, 3, x.collectives())
}

// The default loss of fine-tuning is queued in the same way.
func TestBudgetOfAFineTuningStep(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	const devices = 8
	x := newIdleRun(t, devices, advisedFineTuning+" data.size=28")
	x.step(t)
	assert.Equal(t, []int{x.executions - 1 - devices}, slices.Compact(x.waits), "all but the all-reduce and the updates are queued")
	assert.Equal(t, 3, x.collectives(), "for the embeddings, their gradients, and those of the weights")
}

// collectives counts those since the last reset.
func (x *idleRun) collectives() (n int) {
	for _, p := range x.programs {
		if p.collective {
			n += p.runs
		}
	}
	return n
}

// Little more than the 15 MB of images crosses the bus in a step, also with clipping, an EMA or the gradient cache.
func TestBudgetOfTheBus(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	for _, name := range []string{"sop/multi_similarity_metrix_feature mix.hardest=1 optimizer.clip_norm=1 optimizer.average=0.99", "sop/multi_similarity_metrix_input batch.gradient_cache=on"} {
		x := newIdleRun(t, 1, name)
		x.step(t)
		require.InDelta(t, 20e6, x.bus, 5e6, name)
	}
}

// Every shipped recipe trains on a T4, or is refused with a setting that fits, and little more than its images crosses the bus.
func TestNVIDIABudgetsOfAllRecipes(t *testing.T) {
	standin.Packages(t) // not needed, but these minutes belong to make xla-check
	files, _ := filepath.Glob("../../../recipes/*/*.yaml")
	others, _ := filepath.Glob("../../../recipes/*.yaml")
	seen, table := map[string]bool{}, 0
	tableRecipe := regexp.MustCompile(`^sop/.*_(baseline|metrix_(input|feature|embed))$`)
	for _, file := range append(files, others...) {
		name := strings.TrimSuffix(strings.TrimPrefix(file, "../../../recipes/"), ".yaml")
		if strings.HasPrefix(name, "base/") {
			continue
		}
		r := recipeForGPUs(t, false, name)
		loss, err := r.Loss.NewForm()
		require.NoError(t, err)
		kind := fmt.Sprint(r.Model.Arch, r.Data.Size, r.Batch.Classes*r.Batch.Images, r.Batch.Shards, r.Mix.Level, r.Memory.Size, loss.UsesProxies(), loss.Reduction)
		ofTable := tableRecipe.MatchString(name)
		if ofTable {
			table++
		}
		if seen[kind] && !ofTable || r.KeepsFeatures() || r.Semi.Unlabelled > 0 { // which train on the host's rows
			continue
		}
		seen[kind] = true
		t.Run(name, func(t *testing.T) {
			x := openIdleRun(t, 1, 15, false, name)
			if _, err := x.trainer.Step(t.Context(), x.place, &x.batch); err != nil {
				x = openIdleRun(t, 1, 15, false, name+" "+microSetting.FindString(err.Error()))
				x.step(t)
			}
			x.batch.Step = 1000 // the cross-batch memory is full
			x.step(t)
			x.reset()
			x.step(t)
			images := len(x.batch.Labels) * x.pixels
			t.Logf("%.1f MB, of which %.1f are images", float64(x.bus)/1e6, float64(images)/1e6)
			require.GreaterOrEqual(t, x.bus, images)
			most := images*4/3 + 4_000_000
			if len(x.batch.Labels) >= 1000 || r.Model.Arch == "vit_l14" { // the images have no room, and the forward pass is recomputed, from a second upload
				most += images
			}
			if ofTable {
				most = min(most, 25_000_000)
			}
			require.Less(t, x.bus, most)
		})
	}
	require.Equal(t, 12, table, "recipes of the paper's table for SOP")
}

// The forward and the backward pass of a backbone, for 128 images of 224 x 224 pixels in bf16.
func TestNVIDIABudgetsOfBackbones(t *testing.T) {
	card := newTarget(t)
	for arch, most := range map[string]cost{"resnet50": {kernels: 900, bytes: 48e9}, "vit_s16": {kernels: 900, bytes: 50e9}} {
		t.Run(arch, func(t *testing.T) {
			m, err := model.Build(model.Spec{Arch: arch, Side: 224, Dim: 512})
			require.NoError(t, err)
			s, err := newStage(m, engine.BF16, stageKey{stage: model.Backbone, mode: engine.Train, rows: 128}, m.NumParams())
			require.NoError(t, err)
			requireWithin(t, most, card.costOfStage(t, s))
		})
	}
}

// A whole step of feature mixup with all negatives on CUB, whose batch norm is frozen.
func TestNVIDIABudgetOfCUB(t *testing.T) {
	card, x := newTarget(t), newIdleRun(t, 1, "cub/multi_similarity_metrix_feature")
	x.step(t)
	requireWithin(t, cost{kernels: 1499, bytes: 38e9}, x.cost(t, card, func(string) bool { return true }))
}

// What eight GPUs sum and gather among themselves in a step of a ResNet-50.
func TestNVIDIABudgetOfCollectives(t *testing.T) {
	card, x := newTarget(t), newIdleRun(t, 8, "sop/metrix_8gpu")
	x.step(t)
	requireWithin(t, cost{kernels: 80, bytes: 1e9}, x.cost(t, card, func(text string) bool { return strings.Contains(text, "replica_groups") }))
}

// requireWithin also refuses a count far below its budget, which would mean that the HLO is no longer understood.
func requireWithin(t *testing.T, most, got cost) {
	t.Log(got)
	assert.LessOrEqual(t, got.kernels, most.kernels)
	assert.LessOrEqual(t, got.bytes, most.bytes)
	assert.Greater(t, got.bytes, most.bytes/3)
}

// BenchmarkRecipe measures the host's share of a step of shipped recipes, without loading, for one worker. What is exposed
// lies outside of the forward and the backward pass, so GPUs wait for it. With METRIX_XLA_NVIDIA it
// also counts the work of its first GPU. Of the recipes for 32 GPUs it takes the rows of one machine.
func BenchmarkRecipe(b *testing.B) {
	var card *target
	if os.Getenv(standin.EnvPackages) != "" {
		card = newTarget(b)
	}
	for _, c := range []struct {
		devices int
		recipe  string
	}{
		{1, "cub/multi_similarity_metrix_feature"}, {1, "sop/multi_similarity_metrix_feature"}, {1, "sop/proxy_anchor_metrix_feature"},
		{8, "sop/metrix_8gpu"}, {8, advisedFineTuning}, {8, "sop/metrix_vit_s16_32gpu batch.classes=256 batch.shards=8"},
	} {
		b.Run(fmt.Sprintf("%s/%d", strings.Fields(c.recipe)[0], c.devices), func(b *testing.B) {
			x := newIdleRun(b, c.devices, c.recipe)
			x.stages = true
			x.measure(b, x.reset)
			b.ReportMetric(float64(x.bus)/1e6, "bus-MB")
			b.ReportMetric(float64(x.peers)/1e6, "peer-MB")
			if card != nil {
				total := x.cost(b, card, func(string) bool { return true })
				b.ReportMetric(float64(total.kernels), "kernels")
				b.ReportMetric(total.bytes/1e9, "GB")
				b.ReportMetric(total.seconds*1e3, "est-gpu-ms")
			}
		})
	}
}

// measure reports the processor time of a step, and its part outside of the forward and the backward pass.
func (x *idleRun) measure(b *testing.B, beforeStep func()) {
	before, _ := usage(b)
	last, exposed := before, 0.0
	x.phase = func(name string) {
		now, _ := usage(b)
		if name != "forward" && name != "backward" {
			exposed += now - last
		}
		last = now
	}
	for b.Loop() {
		beforeStep()
		x.step(b)
	}
	after, _ := usage(b)
	b.ReportMetric(1e3*(after-before)/float64(b.N), "host-cpu-ms")
	b.ReportMetric(1e3*exposed/float64(b.N), "exposed-cpu-ms")
}

// costsOf compiles programs on all cores.
func (t *target) costsOf(tb testing.TB, texts []string) []cost {
	costs := make([]cost, len(texts))
	parallel.For(runtime.GOMAXPROCS(0), len(texts), func(_, i int) { costs[i] = t.cost(tb, texts[i]) })
	return costs
}

// costOfStage returns the cost of a forward and a backward pass through a stage.
func (t *target) costOfStage(tb testing.TB, s *stage) cost {
	var texts []string
	for _, p := range s.programs() {
		texts = append(texts, p.text.Value())
	}
	total := t.costsOf(tb, texts)[0]
	for _, leg := range s.legs {
		total.add(t.cost(tb, leg.text.Value()), 1)
	}
	return total
}
