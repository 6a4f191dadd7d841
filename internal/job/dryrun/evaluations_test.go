package dryrun

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job/throughput"
)

// placedOnSOP puts the paper's baseline on a node.
func placedOnSOP(t *testing.T, gpus int, cores float64, set ...string) *placedRun {
	plan, r, loading := onSOP(t, "multi_similarity_baseline", set...)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	return plan.place(r, n, Layout{Nodes: 1, Workers: 1, GPUs: gpus, Cores: cores}, loading)
}

func TestEachTermOfAnEmbeddedImage(t *testing.T) {
	const (
		forward = 2 * 4.087e9 / bf16Flops
		launch  = throughput.DriverMargin * 0.74e-3 / 32
		upload  = 3 * 224 * 224 / throughput.Bus
	)
	p := placedOnSOP(t, 2, 1000)
	whole, busy := p.embedding(p.h100, 2)
	require.InEpsilon(t, upload+forward, whole, 0.01, "the GPUs set the pace")
	require.InEpsilon(t, forward, busy, 0.01)
	whole, _ = p.embedding(gpuSpeed{flops: 1e18}, 2)
	require.InEpsilon(t, upload+launch, whole, 0.01, "their threads do")

	p = placedOnSOP(t, 2, 2)
	p.loading.Image = 200 * time.Microsecond
	whole, _ = p.embedding(p.h100, 2)
	require.InEpsilon(t, launch+200e-6, whole, 0.01, "the cores do")
}

func TestEachTermOfARanking(t *testing.T) {
	const pairs = 60502 * 60502
	onGPU := 2.0 * pairs * 512 / h100RankingFlops
	beside := rankingShare * pairs * pairSeconds(512)
	for _, c := range []struct{ gpus, cores, threads float64 }{{1, 8, 1}, {4, 8, 4}, {4, 2, 2}} {
		p := placedOnSOP(t, int(c.gpus), c.cores)
		whole, busy := p.ranking(p.h100, Stage{Pairs: pairs, pairsForGPUs: pairs})
		require.InEpsilon(t, onGPU/c.gpus, busy, 1e-6)
		require.InEpsilon(t, onGPU/c.gpus+beside/c.threads, whole, 1e-6)
		_, slower := p.ranking(p.t4, Stage{Pairs: pairs, pairsForGPUs: pairs})
		require.Greater(t, slower, 5*busy)

		whole, busy = p.ranking(p.h100, Stage{Pairs: pairs})
		require.InEpsilon(t, pairs*pairSeconds(512)/2/c.cores, whole, 1e-6, "the host computes each similarity once")
		require.Zero(t, busy)
	}
}

func TestTheHoursHaveTheRankingWhereItRuns(t *testing.T) {
	p := placedOnSOP(t, 1, 2)
	whole, busy := p.totalSeconds(p.h100, 0)
	t.Setenv(gpurank.EnvPlace, string(gpurank.OnHost))
	host := placedOnSOP(t, 1, 2)
	slower, idler := host.totalSeconds(host.h100, 0)
	require.InDelta(t, 13*(25.3/2-1.2), slower-whole, 5)
	require.InDelta(t, 13*0.19, busy-idler, 0.1)
}

func TestWhichPairsGPUsRank(t *testing.T) {
	share := func(set ...string) float64 {
		plan, _, _ := onSOP(t, "multi_similarity_baseline", set...)
		run, _ := plan.work()
		require.Equal(t, run.pairsForGPUs > 0 && plan.Search.CoreSeconds >= 1, strings.Contains(plan.Search.String(), "unless GPUs"), set)
		return float64(run.pairsForGPUs) / float64(run.Pairs)
	}
	require.Equal(t, 1.0, share("engine.name=xla"))
	require.Equal(t, 1.0, share("engine.name=xla", "eval.queries=1000"))
	require.InEpsilon(t, 60502.0/(60502+12*100), share("engine.name=xla", "eval.queries=100"), 1e-9, "small searches stay on the host")
	require.Zero(t, share("engine.name=cuda"))
	require.Zero(t, share("engine.name=xla", "data.layout=cub"), "its classes are large")
}

func TestThePlanLooksAtTheClassesOfItsGalleries(t *testing.T) {
	t.Setenv(gpurank.EnvPlace, string(gpurank.OnDevice)) // also small searches
	_, r, _ := onSOP(t, "multi_similarity_baseline")
	for images, onGPU := range map[int]bool{32: true, 35: false} {
		dir := t.TempDir()
		require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 3, Images: images, Side: 16, Seed: 1}))
		var opener split.Opener
		set, plan, err := opener.Open(t.Context(), split.Source{Data: dir}, r)
		require.NoError(t, err)
		data, _ := Describe(dir, set, plan, r)
		require.Equal(t, onGPU, pairsForGPUs(r, 1, 1, data.galleryProperties) > 0, "evaluations")
		require.Equal(t, onGPU, testStage(r, plan, 2).pairsForGPUs == int64(2*data.Test.Images*data.Test.Images), "the test stage")
		require.NoError(t, opener.Close())
	}
	require.Zero(t, pairsForGPUs(r, 1, 1, kindOf([]dataset.Image{{Episode: 1}})))
}
