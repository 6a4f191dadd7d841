package xla

import (
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// tiny follows a recipe of the paper.
const tiny = " model.arch=conv4 model.width=8 model.dim=16 model.pretrained= data.size=16 batch.classes=8 batch.images=2"

func (x *idleRun) replica(device int) *replica {
	return engine.Accelerators(x.trainer.Replica())[device].(accelerator).replica
}

// Steps that repeat scripts launch the same programs, with the same uploads, as steps that write all anew.
func TestScriptsGiveWhatWritingGives(t *testing.T) {
	plugin, e := newIdle(t, 1, 80, engine.BF16, 16)
	for _, recipe := range []string{
		"multi_similarity_metrix_feature", "multi_similarity_metrix_feature mix.per=pair", "contrastive_metrix_feature mix.per=class",
		"multi_similarity_metrix_embed mix.per=pair memory.size=40", "proxy_anchor_metrix_embed mix.per=class",
		"multi_similarity_metrix_input mix.level=random", "multi_similarity_baseline optimizer.clip_norm=0.001 optimizer.ema_decay=0.9",
	} {
		train := func(rewrites bool) uint32 {
			plugin.next = 0
			x := openRun(t, e, recipeForGPUs(t, true, "sop/"+recipe+tiny))
			x.step(t) // which uploads constants once for all replicas
			plugin.digest = crc32.NewIEEE()
			for range 7 {
				if rewrites {
					clear(x.replica(0).scripts)
					clear(x.replica(0).updates)
				}
				for i := range x.batch.Labels {
					x.batch.Labels[i]++
				}
				x.step(t)
			}
			require.NotEmpty(t, x.replica(0).scripts)
			return plugin.digest.Sum32()
		}
		require.Equal(t, train(true), train(false), recipe)
	}
}

func TestBudgetOfThePapersStep(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	x := openIdleRun(t, 1, 80, true, "sop/multi_similarity_metrix_feature")
	r := x.replica(0)
	r.gpuName = "GPU 0"
	x.step(t)
	x.reset()
	x.step(t)
	require.LessOrEqual(t, x.executions, 76)
	require.Len(t, r.imageSlots, 4)
	require.NotNil(t, r.recentBatches[0].unlock, "the images are page-locked")
	for _, p := range x.programs {
		if strings.Contains(p.text, "stablehlo.convolution") {
			require.Equal(t, 1, p.runs, "each shard and block has its own copy")
		}
	}
}

func TestSummingAllLegsAtOnceKeepsTheBits(t *testing.T) {
	const rows, shards, width = 2, 2, 600 // each layer is a leg
	d := available(t, engine.F32).(*device)
	backbone := []model.Layer{&model.Linear{Name: "a", In: width, Out: width, Each: true}, &model.Linear{Name: "b", In: width, Out: width, Each: true}}
	m, err := model.Assemble("two", model.Shape{C: width, H: 1, W: 1}, backbone, model.EmbeddingHead(width, 8))
	require.NoError(t, err)
	tr := enginetest.NewTrainer(t, d, m, rows, 1, metrix.Mix{})
	train := func(saved int) (sums []int64, programs int) {
		require.NoError(t, tr.Begin(shards))
		for i := range shards {
			x, err := tr.Forward(engine.Input{Floats: ramp(i + rows*width)[i:]}, rows, engine.Forward{Shard: i})
			require.NoError(t, err)
			x.(*tape).stages[model.Backbone].savedElements = saved
			_, err = tr.Backward(x, ramp(rows*m.Dim), engine.Backward{Whole: true})
			require.NoError(t, err)
		}
		for _, x := range tr.Replica.(*replica).sums {
			units := make([]int64, x.size())
			require.NoError(t, download(d.client, units, x.integers))
			require.Positive(t, slices.Max(units))
			sums = append(sums, units...)
		}
		return sums, len(d.programs)
	}
	want, before := train(0)
	got, after := train(math.MaxInt)
	require.Equal(t, before+2, after, "a program for the first shard, and one for the others")
	require.True(t, slices.Equal(want, got))
}
