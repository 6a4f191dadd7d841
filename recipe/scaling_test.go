package recipe

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLearningRateFollowsTheBatchSize(t *testing.T) {
	const text = "batch: {classes: 16, images: 4}\noptimizer: {lr: 0.002, lr_batch_size: 64}"
	for _, c := range []struct {
		set  []string
		want float64
	}{
		{nil, 0.002},
		{[]string{"batch.classes=64"}, 0.004},
		{[]string{"batch.classes=4"}, 0.001},
		{[]string{"batch.classes=1024"}, 0.008},
		{[]string{"batch.classes=1024", "optimizer.lr_scaling=sqrt"}, 0.016},
		{[]string{"batch.classes=64", "optimizer.lr=0.01"}, 0.02},
		{[]string{"batch.classes=64", "optimizer.lr=0.01", "optimizer.lr_batch_size=64"}, 0.02},
		{[]string{"batch.classes=64", "optimizer.lr_scaling=linear"}, 0.008},
		{[]string{"batch.classes=64", "optimizer.lr_scaling=none"}, 0.002},
		{[]string{"batch.classes=64", "optimizer.lr_batch_size=0"}, 0.002},
	} {
		r, err := Parse("r.yaml", []byte(text), c.set)
		require.NoError(t, err)
		require.Equal(t, c.want, r.NewSchedule().Base, c.set)
		resolved, err := Parse("recipe.yaml", r.Canonical(), nil)
		require.NoError(t, err)
		require.Equal(t, c.want, resolved.NewSchedule().Base, "a resolved recipe is not scaled twice: %v", c.set)
	}
	require.Equal(t, 0.001, parse(t, text, "batch.classes=4", "schedule.min_lr=0.0015").Schedule.MinLR)
}

// tuned is a recipe for a batch of 64 that sets everything which follows the batch size, but not optimizer.lr_batch_size.
const tuned = `
model: {arch: resnet18, pretrained: any}
mix: {level: embed, per: step}
memory: {size: 4096, start_step: 1000}
batch: {classes: 16, images: 4, shards: 2}
optimizer: {lr: 0.002, trunk_lr_scale: 0.1, betas: [0.9, 0.999], ema_decay: 0.999}
schedule: {name: cosine, warmup_epochs: 1, min_lr: 0.002}
train: {epochs: 20}
`

func parseTuned(t *testing.T, set ...string) *Recipe {
	t.Helper()
	r, err := Parse("r.yaml", []byte(tuned), set)
	require.NoError(t, err)
	return r
}

func TestARecipeFollowsALargerBatch(t *testing.T) {
	r := parseTuned(t, "batch.classes=256")
	require.ElementsMatch(t, []string{
		"mix.per is class instead of step", "mix.input.per is class instead of step",
		"mix.feature.per is class instead of step", "mix.embed.per is class instead of step",
		"memory.start_step is 63 instead of 1000", "batch.classes is 256 instead of 16", "batch.shards is 32 instead of 2",
		"optimizer.lr_batch_size is 64 instead of 0", "optimizer.betas is [0.8, 0.98412] instead of [0.9, 0.999]",
		"optimizer.trunk_lr_scale is 0.05 instead of 0.1", "optimizer.average is 0.98412 instead of 0.999",
		"schedule.warmup_steps is 100 instead of 0", "schedule.warmup_limit_epochs is 4 instead of 0",
	}, r.Changes(parseTuned(t)))
	s := r.NewSchedule()
	require.Equal(t, 0.008, s.Base)
	for perEpoch, want := range map[int]int64{5: 20, 50: 100, 500: 500} {
		require.Equal(t, want, s.Warmup(perEpoch), "%d steps in an epoch", perEpoch)
	}

	r = parseTuned(t, "batch.classes=256", "train.steps=200")
	require.EqualValues(t, 40, r.NewSchedule().Warmup(5))
	require.Equal(t, 0.999, r.Optimizer.Average, "the run has as many steps with any batch")
}

func TestARecipeFollowsASmallerBatch(t *testing.T) {
	require.ElementsMatch(t, []string{
		"memory.start_step is 4000 instead of 1000", "batch.classes is 4 instead of 16", "optimizer.lr_batch_size is 64 instead of 0",
		"optimizer.average is 0.9997499 instead of 0.999", "schedule.min_lr is 0.001 instead of 0.002",
	}, parseTuned(t, "batch.classes=4").Changes(parseTuned(t)))
}

func TestTheCommandLineWinsOverScaling(t *testing.T) {
	for _, set := range []string{
		"optimizer.betas=[0.9, 0.999]", "optimizer.average=0.999", "optimizer.trunk_lr_scale=0.1", "mix.per=step", "mix.embed.per=step",
		"batch.shards=2", "memory.start_step=1000", "schedule.warmup_steps=7",
	} {
		for _, order := range [][]string{{set, "batch.classes=256"}, {"batch.classes=256", set}} {
			require.Contains(t, settings(parseTuned(t, order...), ""), set)
		}
	}
	require.EqualValues(t, 5, parseTuned(t, "batch.classes=256", "schedule.warmup_steps=0").NewSchedule().Warmup(5))
	require.EqualValues(t, 70, parseTuned(t, "batch.classes=256", "schedule.warmup_steps=70").NewSchedule().Warmup(5))
}

// A run is scaled once: neither its resolved recipe nor the repeated command changes it.
func TestAScaledRunGoesOnAsItBegan(t *testing.T) {
	path := filepath.Join(t.TempDir(), "r.yaml")
	require.NoError(t, os.WriteFile(path, []byte(tuned), 0o644))
	for _, set := range [][]string{{"batch.classes=256"}, {"batch.classes=4"}, {"batch.classes=256", "optimizer.lr=0.01"}, {"batch.images=16"}} {
		begun := parseTuned(t, set...)
		resolved, err := Parse("recipe.yaml", begun.Canonical(), nil)
		require.NoError(t, err)
		require.Equal(t, begun, resolved, set)
		resumed, _, _, err := Resolve(path, set, Facts{Begun: begun})
		require.NoError(t, err)
		require.Equal(t, begun, resumed, set)
	}
}

func TestAResolvedRecipeIsScaledFromItsOwnBatch(t *testing.T) {
	got, err := Parse("recipe.yaml", parseTuned(t, "batch.classes=64").Canonical(), []string{"batch.classes=256"})
	require.NoError(t, err)
	want := parseTuned(t, "batch.classes=256")
	require.Equal(t, want.Batch, got.Batch)
	require.Equal(t, want.NewSchedule(), got.NewSchedule())
	require.Equal(t, want.Optimizer.BackboneLRScale, got.Optimizer.BackboneLRScale)
	require.InDelta(t, want.Optimizer.Average, got.Optimizer.Average, 1e-4)
}

func TestThePapersRecipesKeepItsMethodAtItsBatch(t *testing.T) {
	for _, name := range []string{"sop/multi_similarity_metrix_feature", "cub/contrastive_metrix_embed", "cars/proxy_anchor_metrix_input"} {
		r, err := Load(name)
		require.NoError(t, err)
		require.Zero(t, r.Optimizer.LRBatchSize)
		require.Zero(t, r.NewSchedule().Warmup(595))
	}
}

func TestTheLargeRecipesDrawPerClassAndKeepPublishedBackboneRates(t *testing.T) {
	for name, most := range map[string]float64{"sop/metrix_8gpu": 6e-4, "sop/metrix_32gpu": 6e-4, "sop/metrix_vit_s16_32gpu": 5e-5} {
		r, err := Load(name)
		require.NoError(t, err)
		require.Equal(t, "class", r.Mix.Feature.Per, name)
		require.Equal(t, 0.8, r.Optimizer.Betas[0], name)
		require.GreaterOrEqual(t, r.NewSchedule().Warmup(14), int64(100), name)
		require.LessOrEqual(t, r.NewSchedule().Base*r.Optimizer.BackboneLRScale, most*1.001, name)
	}
}

func TestAnAddedWarmupEndsHalfwayToTheNextDrop(t *testing.T) {
	const perEpoch = 13
	for set, want := range map[string]int64{
		"":                              32, // the backbone trains from epoch 5, and the rate drops in epoch 10
		"schedule.head_only_epochs=10":  65,
		"schedule.head_only_epochs=0":   65,
		"schedule.every_epochs=40":      100,
		"train.steps=400":               32,
		"train.steps=100":               20,
		"schedule.factor=1":             100,
		"schedule.name=cosine":          100,
		"schedule.warmup_steps=90":      90,
		"schedule.warmup_epochs=4":      52,
		"schedule.warmup_limit_share=0": 100,
		"schedule.name=multistep schedule.milestone_steps=[30,65,86]": 10,
	} {
		r, err := Load("cub/contrastive_baseline", strings.Fields("batch.classes=100 "+set)...)
		require.NoError(t, err)
		require.Equal(t, want, r.NewSchedule().Warmup(perEpoch), set)
		require.Equal(t, want, parse(t, string(r.Canonical())).NewSchedule().Warmup(perEpoch), set)
	}
}
