package step_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// A large eps keeps Adam from magnifying the rounding errors of tiny gradients.
const tinyRecipe = `
data: {size: 16, resize: 16, synth: {classes: 12, images: 4}}
model: {arch: conv4, width: 8, dim: 6, norm: group}
batch: {classes: 6, images: 2, shards: 3}
optimizer: {lr: 1e-3, eps: 1}
train: {steps: 3}
`

const (
	allNegatives = "mix.level=feature mix.feature.hardest=0"
	sameClass    = "mix.level=embed mix.pairs=same_class mix.weight=1"
)

// resolve applies overrides, of which a string may have several.
func resolve(set ...string) (*recipe.Recipe, error) {
	return recipe.Parse("tiny.yaml", []byte(tinyRecipe), strings.Fields(strings.Join(set, " ")))
}

func expectedData(t testing.TB, r *recipe.Recipe) (dryrun.Data, *dataset.Split) {
	data, train, err := dryrun.Expected(r)
	require.NoError(t, err)
	return data, train
}

// worker takes the steps of a recipe on batches of noise.
type worker struct {
	*step.Trainer
	place   *step.Place
	sizes   recipe.Batch
	batches *sampler.Sampler
}

func (w worker) batch(at run.Step) *step.Batch {
	b := step.BatchOf(w.place, at, w.sizes.Classes*w.sizes.Images, w.sizes.Images)
	b.Loaded = true
	if w.sizes.Spread == "yes" {
		b.Items = w.batches.Batch(at)
		for row, item := range b.Items {
			b.Labels[row] = int32(item.Class)
		}
	}
	return b
}

// workersOf opens workers that own so many shards each.
func workersOf(t testing.TB, r *recipe.Recipe, e engine.Engine, shards ...int) (all []worker) {
	_, train := expectedData(t, r)
	batches, err := r.NewSampler(train)
	require.NoError(t, err)
	places := step.Places(t, shards...)
	var members []run.Shards
	for _, p := range places {
		members = append(members, p.Own)
	}
	for _, p := range places {
		c, err := method.StepConfig(method.Config{Recipe: r, Engine: e, Threads: 1, Scratch: t.TempDir()}, train, batches)
		require.NoError(t, err)
		place := step.NewPlace(p.Ring, p.Rank, members, c.Rows/c.Shards)
		all = append(all, worker{step.Open(t, c), place, r.Batch, batches})
	}
	return all
}

// trained is the result of a run.
type trained struct {
	losses []engine.Value
	moved  []float32 // by how much each parameter has changed
	state  []float32
}

func (w worker) train(ctx context.Context, steps int64) (out trained, err error) {
	state, err := w.State()
	if err != nil {
		return out, err
	}
	initial := slices.Clone(state.Params)
	for at := range run.Step(steps) {
		outcome, err := w.Step(ctx, w.place, w.batch(at))
		if err != nil {
			return out, err
		}
		out.losses = append(out.losses, outcome.Loss)
	}
	state, err = w.State()
	for i, p := range state.Params {
		out.moved = append(out.moved, p-initial[i])
	}
	out.state = slices.Concat(state.Blocks()...)
	return out, err
}

func train(t *testing.T, r *recipe.Recipe, e engine.Engine, shards ...int) trained {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	results := make([]trained, len(shards))
	var running sync.WaitGroup
	for rank, w := range workersOf(t, r, e, shards...) {
		running.Go(func() {
			var err error
			results[rank], err = w.train(ctx, r.Train.Steps)
			if !assert.NoError(t, err, "%s, rank %d of %v", e.Name(), rank, shards) {
				cancel()
			}
		})
	}
	running.Wait()
	require.NoError(t, ctx.Err())
	return results[0]
}

// dealtSeeds is the number of seeds that CI runs after the one seed for each loss. The options are divided among these seeds.
const dealtSeeds = 4

// drawRecipe returns the valid overrides of a seed. The first seeds give each loss its fused step, with options that need few new programs.
// The next ones share all options of sums, of the memory's start and of published recipes, so that CI has each.
func drawRecipe(seed uint64) (set []string, fused bool) {
	draw, forms := random.Of(seed, random.Test), metrix.Forms()
	fused = seed < uint64(len(forms))
	set = []string{fmt.Sprint("seed=", seed), "loss.form=" + forms[seed%uint64(len(forms))]}
	add := func(settings string) {
		if _, err := resolve(append(slices.Clone(set), settings)...); err == nil {
			set = append(set, settings)
		}
	}
	if dealt := int(seed) - len(forms); dealt >= 0 && dealt < dealtSeeds {
		return append(set[:1], dealtOptions(dealt)...), false
	}
	levels := []string{allNegatives}
	options := strings.Fields(`mix.pairs=positive_negative mix.pairs=anchor_negative mix.per=class mix.per=pair mix.partners=shard mix.wire=bfloat16
		loss.reduction=paper loss.reduction=nonzero loss.reduction=mean`)
	if !fused {
		levels = append(levels, allNegatives, "mix.level=feature", "mix.level=embed", "mix.level=embed", "mix.level=input", "mix.level=random", "mix.level=none")
		options = append(options, strings.Fields(`mix.hardest=2 mix.images=fetch memory.size=32 mix.memory=yes loss.sample_rate=0.75 loss.shards=2
			batch.images=3 batch.gradient_cache=on optimizer.name=sgd optimizer.name=adam optimizer.clip_norm=0.1 optimizer.ema_decay=0.9
			train.wire=short train.wire=byte model.norm=batch model.pool=mean model.pool=gem model.head=norm_linear`)...)
	}
	add(sameClass)
	add(levels[draw.IntN(len(levels))])
	for _, option := range options {
		if draw.IntN(5) == 0 {
			add(option)
		}
	}
	for _, option := range lossOptions(fused) {
		if draw.IntN(5) == 0 {
			add(option)
		}
	}
	for _, option := range publishedOptions(fused) {
		if draw.IntN(5) == 0 {
			add(option)
		}
	}
	if draw.IntN(3) == 0 && !(fused && slices.Contains(set, "mix.partners=shard")) { // which only the host mixes
		add("batch.spread=yes")
	}
	if draw.IntN(3) == 0 { // for four workers
		add("batch.classes=8 batch.shards=4")
	}
	if forms[seed%uint64(len(forms))] == "multi_similarity" && (fused || draw.IntN(3) > 0) {
		add(fmt.Sprint("loss.group_classes=", 1+draw.IntN(4)))
	}
	return set, fused
}

// dealtOptions is one of dealtSeeds shares of lossOptions and publishedOptions, with a loss and a mixup that can take them.
// The last two group the negatives of spread classes, in each kind of fused step.
func dealtOptions(share int) []string {
	return [dealtSeeds][]string{
		{
			"loss.form=proxy_anchor mix.level=feature loss.proxy_std=0.125 loss.weight=0.5 model.pool=max model.head=plain_norm_linear model.head_init=uniform",
			"loss.second.form=sup_ap loss.second.weight=0.25 loss.second.memory=no loss.third.form=contrastive loss.third.reduction=nonzero",
			"memory.size=32 memory.start_step=1 memory.start=empty batch.spread=yes",
		},
		{
			"loss.form=recall_at_k loss.params.count_query=1 model.head=plain_norm model.dim=32",
			"loss.second.form=triplet loss.second.params.hard=1 loss.second.memory=wait memory.size=32 memory.start_step=1",
			"schedule.name=multistep schedule.milestones=[0.5] schedule.milestone_steps=[1]",
		},
		{"loss.group_classes=3 loss.params.miner=1 batch.classes=8 batch.shards=4 batch.spread=yes", allNegatives},
		{"loss.group_classes=2 mix.level=embed batch.spread=yes loss.shards=2"},
	}[share]
}

func TestTheSeedsOfCIHaveEveryOptionOfSumsAndPublishedRecipes(t *testing.T) {
	var dealt []string
	for share := range dealtSeeds {
		set, _ := drawRecipe(uint64(len(metrix.Forms()) + share))
		mustResolve(t, set...)
		dealt = append(dealt, strings.Fields(strings.Join(set, " "))...)
	}
	require.Subset(t, dealt, strings.Fields(strings.Join(slices.Concat(lossOptions(false), publishedOptions(false)), " ")))
}

// publishedOptions returns the options that the recipes of other papers need. The sampler and the crop act on real batches, in
// package worker.
func publishedOptions(fused bool) []string {
	options := []string{"model.head_init=uniform", "loss.proxy_std=0.125", "schedule.name=multistep schedule.milestones=[0.5] schedule.milestone_steps=[1]"}
	if fused {
		return append(options, "model.pool=max model.head=plain_norm_linear")
	}
	return append(options, "model.pool=max", "model.head=plain_norm_linear", "model.head=plain_norm model.dim=32")
}

// The CPU's engine and xla have the same losses and updates, with the parameters that recipes resolve. Workers, devices and NCCL change no bit.
func TestRandomRecipes(t *testing.T) {
	testenv.Long(t)
	cpu, one, two := step.OnOneDNN(t), withStreams(t, 1), withStreams(t, 2)
	testenv.Seeds(t, len(metrix.Forms())+dealtSeeds, func(t *testing.T, seed uint64) {
		set, wantFused := drawRecipe(seed)
		t.Log(set)
		r, err := resolve(set...)
		require.NoError(t, err)
		shards := r.Batch.Shards
		if wantFused {
			w := workersOf(t, r, one, shards)[0]
			_, fused, _ := w.PathOf(w.place, w.batch(0))
			require.True(t, fused)
		}
		want, got := train(t, r, cpu, shards), train(t, r, one, shards)
		requireClose(t, want, got)
		require.True(t, slices.Equal(want.state, train(t, r, cpu, 1, 1, shards-2).state), "three workers on the CPU")
		require.True(t, slices.Equal(got.state, train(t, r, two, 1, shards-1).state), "two workers with two devices each")
		requireSameOverFabric(t, r, seed, got, wantFused)
	})
}

func requireClose(t *testing.T, want, got trained) {
	for i, loss := range want.losses {
		require.InDelta(t, loss.Clean, got.losses[i].Clean, 0.005*math.Abs(loss.Clean)+1e-5, "clean loss of step %d", i)
		require.InDelta(t, loss.Mixed, got.losses[i].Mixed, 0.005*math.Abs(loss.Mixed)+1e-5, "mixed loss of step %d", i)
		require.InDelta(t, loss.Terms[0], got.losses[i].Terms[0], 0.005*math.Abs(loss.Terms[0])+1e-5, "second term of step %d", i)
		require.InDelta(t, loss.Terms[1], got.losses[i].Terms[1], 0.005*math.Abs(loss.Terms[1])+1e-5, "third term of step %d", i)
	}
	var difference, norm float64
	for i, x := range want.moved {
		difference = math.Hypot(difference, float64(got.moved[i]-x))
		norm = math.Hypot(norm, float64(x))
	}
	t.Logf("relative difference of the updates: %.2g", difference/norm)
	require.Less(t, difference/norm, 0.05)
}

func TestTheDryRunPlansThePathOfTheStepOnXLA(t *testing.T) {
	testenv.Long(t)
	const large = "data.synth.classes=64 batch.classes=48 batch.images=32 batch.shards=6"
	const huge = "data.synth.classes=64 batch.classes=64 batch.images=64 batch.shards=2"
	e := step.OnXLA(t, 1)
	seen := map[string]bool{}
	for _, form := range metrix.Forms() {
		for _, level := range []string{"mix.level=input", "mix.level=feature", allNegatives, "mix.level=embed", sameClass, "mix.level=random mix.feature.hardest=0"} {
			for _, other := range []string{"", "memory.size=32", "loss.shards=1", large, large + " mix.partners=shard", huge, "batch.spread=yes", "batch.spread=yes mix.partners=shard"} {
				r, err := resolve("loss.form="+form, level, other)
				if err != nil {
					continue
				}
				t.Run(strings.Join([]string{form, level, other}, " "), func(t *testing.T) {
					data, train := expectedData(t, r)
					plan, err := dryrun.Of(r, nil, data, train)
					require.NoError(t, err)
					require.NoError(t, plan.OnGPUs(r, 1))
					w := workersOf(t, r, e, r.Batch.Shards)[0]
					onHost := w.mixesOnHost()
					require.Equal(t, onHost, strings.HasPrefix(plan.Mixup, "on the host"), plan.Mixup)
					seen[plan.Mixup] = true
					network, err := r.NewNetwork()
					require.NoError(t, err)
					require.Equal(t, w.alwaysFuses(), plan.WhyNoNCCL(r, network) == "", "NCCL")
				})
			}
		}
	}
	require.GreaterOrEqual(t, len(seen), 7, "both kinds of partners, and five reasons for the host")
}

// mixesOnHost looks at enough steps to draw each level and pair type.
func (w worker) mixesOnHost() bool {
	for at := range run.Step(6) {
		level, fused, onDevice := w.PathOf(w.place, w.batch(at))
		if !onDevice || level == metrix.LevelEmbed && !fused {
			return true
		}
	}
	return false
}

func (w worker) alwaysFuses() bool {
	for at := range run.Step(6) {
		if _, fused, _ := w.PathOf(w.place, w.batch(at)); !fused {
			return false
		}
	}
	return true
}
