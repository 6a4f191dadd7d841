package dryrun

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/recipe"
)

// onSOP plans a recipe for SOP, with one shard in bf16 unless the overrides say otherwise.
func onSOP(t *testing.T, name string, set ...string) (*Plan, *recipe.Recipe, Loading) {
	usual := []string{"train.epochs=60", "schedule.head_only_epochs=0", "batch.shards=1", "engine.precision=bf16", "data.decoder=turbo"}
	r, err := recipe.Load("../../../recipes/sop/"+name+".yaml", append(usual, set...)...)
	require.NoError(t, err)
	data, train, err := Expected(r)
	require.NoError(t, err)
	plan, err := Of(r, nil, data, train)
	require.NoError(t, err)
	return plan, r, LoadingOf(r, data, nil)
}

func TestHoursFollowTheWork(t *testing.T) {
	hours := func(name string, set ...string) *Estimate {
		plan, r, loading := onSOP(t, name, set...)
		return plan.Estimate(r, Layout{Nodes: 1, Workers: 1, GPUs: 1}, loading)
	}
	plain := hours("contrastive_metrix_embed")
	const forward = 2 * 4.09e9 // FLOPs of a ResNet-50, as torchvision counts them
	require.InEpsilon(t, (3*60*59551+13*60502)*forward/t4Flops/3600, plain.T4, 0.02)
	require.InEpsilon(t, (3*60*59551+13*60502)*forward/bf16Flops/3600, plain.H100*float64(plain.Busy)/100, 0.02)
	require.Greater(t, hours("contrastive_metrix_embed", "engine.precision=f32").H100, 2*plain.H100)
	require.Less(t, hours("contrastive_metrix_embed", "schedule.head_only_epochs=30").T4, 0.75*plain.T4)
	require.Greater(t, hours("contrastive_metrix_input").T4, 2.2*plain.T4, "a mix for each image, and recomputed activations")
	small := hours("multi_similarity_baseline", "batch.shards=4")
	require.Greater(t, small.H100, 35_700*4*throughput.Launch(161)/3600, "four small shards wait for their launches")
	require.InEpsilon(t, plain.T4, small.T4, 0.01)
	cached := hours("multi_similarity_baseline", "batch.shards=4", "batch.gradient_cache=on")
	require.Equal(t, small.H100, cached.H100, "all shards fit")
	require.InEpsilon(t, small.T4*3.75/3, cached.T4, 0.03, "the last of four is kept")
}

func TestTheEstimateTakesTheGivenCores(t *testing.T) {
	plan, r, loading := onSOP(t, "multi_similarity_baseline")
	at := Layout{Nodes: 1, Workers: 1, GPUs: 1}
	assumed := plan.Estimate(r, at, loading)
	require.Contains(t, assumed.String(), "assuming the advised")
	at.Cores = float64(assumed.AdvisedCores)
	require.Equal(t, assumed.H100, plan.Estimate(r, at, loading).H100)

	at.Cores = 1
	starved := plan.Estimate(r, at, loading)
	require.Contains(t, starved.String(), "with the 1 core(s)")
	run, _ := plan.work()
	require.Greater(t, 3600*starved.H100, plan.Search.CoreSeconds+float64(run.Trained+run.Embedded)*loading.secondsPerImage(r))
	require.Less(t, starved.Busy, assumed.Busy/4)

	at.Cores = 64
	r.Engine.Threads = 1
	require.Equal(t, starved, plan.Estimate(r, at, loading))
}

func TestSeveralNodesAreComparedWithOne(t *testing.T) {
	plan, r, loading := onSOP(t, "multi_similarity_metrix_embed", "batch.classes=208", "batch.shards=16")
	two := Layout{Nodes: 2, Workers: 1, GPUs: 8, Cores: 64}
	nodes, err := plan.OnNodes(r, two, loading, nil)
	require.NoError(t, err)
	require.GreaterOrEqual(t, nodes.Links[0].Speed, 1.2)
	require.Contains(t, fmt.Sprint(nodes.Fields()), "at 10 Gbit/s, so one node is faster")

	e := plan.Estimate(r, two, loading)
	require.Equal(t, nodes.Links[0].Hours, e.H100)
	require.Less(t, e.Busy, nodes.Links[0].Busy, "the GPUs also wait in evaluations")
	require.Equal(t, plan.Estimate(r, Layout{Nodes: 1, Workers: 1, GPUs: 8, Cores: 64}, loading).H100, e.OneNode)
}

// These are the requests and limits of release fdb87a04, whose Jobs cannot change.
func TestPodsKeepTheirCores(t *testing.T) {
	for _, c := range []struct {
		set    []string
		packed bool
		want   [2]int
	}{
		{[]string{"batch.shards=4", "data.decoder=go"}, false, [2]int{64, 131}},
		{[]string{"batch.shards=4"}, false, [2]int{60, 60}},
		{nil, true, [2]int{21, 21}},
	} {
		plan, r, loading := onSOP(t, "multi_similarity_baseline", c.set...)
		loading.Packed = c.packed
		pod, err := ForPod(*r, plan.Data, nil, loading, 8)
		require.NoError(t, err)
		require.Equal(t, c.want, [2]int{pod.Cores, pod.MostCores}, c.set)
	}
}

func TestEveryStageCountsInTheHours(t *testing.T) {
	plan, r, loading := onSOP(t, "multi_similarity_baseline")
	one := Layout{Nodes: 1, Workers: 1, GPUs: 1, Cores: 8}
	seconds := func(at Layout, runs int, stages ...Stage) float64 {
		other := *plan
		other.Runs = make([]string, runs)
		other.Stages = stages
		return 3600 * other.Estimate(r, at, loading).H100
	}
	step := Stage{Trained: 100}
	require.InDelta(t, startSeconds, seconds(one, 1, step), 0.1, "the start and the compilation")
	training := Stage{Trained: 1e6}
	alone := seconds(one, 1, training)
	require.Greater(t, alone, 3.0*startSeconds)
	require.InEpsilon(t, 2*alone, seconds(one, 2, training), 1e-9, "the run without mixup")
	refit := training
	refit.Name = split.RefitStage
	require.InEpsilon(t, 3*alone, seconds(one, 2, training, refit), 1e-9, "one refit")
	require.Greater(t, seconds(one, 1, training, Stage{Embedded: 1e6}), alone+60, "embedding")

	ranking := func(at Layout) float64 { return seconds(at, 1, step, Stage{Pairs: 1e12}) - seconds(at, 1, step) }
	require.Greater(t, ranking(one), 10.0)
	two := one
	two.Nodes = 2
	require.InEpsilon(t, ranking(one)/2, ranking(two), 0.01, "the cores of the other node")
}

func TestNCCLCountsOnlyWhereTheRunWouldUseIt(t *testing.T) {
	for wire, uses := range map[string]bool{"exact": true, "byte": false} {
		plan, r, loading := onSOP(t, "multi_similarity_metrix_embed", "batch.classes=208", "batch.shards=16", "train.wire="+wire)
		at := Layout{Nodes: 2, Workers: 1, GPUs: 8, Cores: 64}
		ring := plan.Estimate(r, at, loading)
		at.NCCL = true
		require.Equal(t, uses, *ring != *plan.Estimate(r, at, loading), wire)
	}
}

func TestThePlanSaysThatItDoesNotCountNATS(t *testing.T) {
	plan, r, loading := onSOP(t, "multi_similarity_baseline", "batch.shards=2")
	for _, at := range []Layout{{Nodes: 2, Workers: 1, GPUs: 1, NATS: true}, {Nodes: 1, Workers: 2, GPUs: 1, NATS: true}} {
		require.Contains(t, plan.Estimate(r, at, loading).String(), "not for --transport nats")
	}
	nodes, err := plan.OnNodes(r, Layout{Nodes: 2, Workers: 1, GPUs: 1, NATS: true}, loading, nil)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(nodes.Fields()), "not for --transport nats")
	require.NotContains(t, plan.Estimate(r, Layout{Nodes: 1, Workers: 1, GPUs: 2, NATS: true}, loading).String(), "nats", "one worker sends nothing")
}

func TestNoEvaluationIsPlannedBeforeTheFirstStepIfTheRecipeHasNone(t *testing.T) {
	with, _, _ := onSOP(t, "multi_similarity_baseline", "data.protocol=train")
	without, _, _ := onSOP(t, "multi_similarity_baseline", "data.protocol=train", "train.eval_initial=no")
	require.Equal(t, with.Evaluations-1, without.Evaluations)
	for plan, says := range map[*Plan]bool{with: true, without: false} {
		var text strings.Builder
		require.NoError(t, output.Pipe(&text).Show(plan.Report(Host{}, output.ScriptTerms)...))
		require.Equal(t, says, strings.Contains(text.String(), "before the first step"))
	}
}

func TestABenchmarkWithoutItsImagesHasItsQueriesAndGallery(t *testing.T) {
	plan, _, _ := onSOP(t, "multi_similarity_baseline", "data.layout=inshop")
	require.Equal(t, [2]int{14218, 12612}, [2]int{plan.Search.Queries, plan.Search.Gallery})
}
