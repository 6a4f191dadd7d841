package worker

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
)

// losses are the global losses by step.
func losses(records []scoring.StepRecord) []float64 {
	var out []float64
	for _, r := range records {
		if r.Loss != nil {
			out = append(out, r.Loss.Total)
		}
	}
	return out
}

// requireSameRun compares two runs bit by bit: every loss, every evaluation, every parameter.
func requireSameRun(t *testing.T, want, got []scoring.StepRecord, wantResult, gotResult *scoring.Result) {
	t.Helper()
	require.Equal(t, losses(want), losses(got), "losses by step")
	require.Equal(t, wantResult.ParameterHash, gotResult.ParameterHash, "parameters")
	require.Equal(t, wantResult.Untrained.Metrics, gotResult.Untrained.Metrics)
	require.Equal(t, wantResult.Final.Metrics, gotResult.Final.Metrics)
	require.Equal(t, wantResult.Final.Geometry, gotResult.Final.Geometry)
}

// A run is a function of recipe and seed: the number of workers does not change a single bit of it. With three workers, one has two
// of the four shards and the others one each, and these cases sum gradients in different ways. Package step proves this for the steps
// of every setting; this test covers the settings that also affect other parts of a worker.
func TestSameRunWhateverTheWorkers(t *testing.T) {
	t.Parallel()
	for name, set := range map[string][]string{
		"multi-similarity":             {"eval.geometry=yes"},
		"few labels, orthonormal head": {"semi.labelled=0.5", "semi.unlabelled=8", "semi.orthogonal=yes", "batch.classes=4", "batch.images=2", "train.steps=10"},
		"partners of the shard":        {"mix.level=feature", "mix.partners=shard", "train.steps=8"},
		"all at once": {
			"mix.level=random", "mix.memory=yes", "memory.size=60", "memory.start_step=3", "model.norm=batch", "loss.form=proxy_anchor",
			"optimizer.average=0.8", "schedule.head_only_epochs=2", "train.steps=12",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := parse(t, set...)
			want, wantResult := undisturbed(t, r)
			require.EqualValues(t, r.Train.Steps, len(losses(want)))
			if r.Eval.Geometry == "yes" { // the result has it from the step log
				require.NotNil(t, wantResult.Final.Geometry.UniformityMixed)
			}
			require.NotEqual(t, losses(want)[0], losses(want)[len(losses(want))-1])
			workers := []int{3}
			if name == "multi-similarity" {
				workers = []int{2, 3, 4}
			}
			for _, w := range workers {
				got, gotResult := trainWith(t, r, w)
				requireSameRun(t, want, got, wantResult, gotResult)
				require.Equal(t, w, gotResult.World)
			}
		})
	}
}

// The gradient cache, in micro-batches of a shard's 6 rows, saves memory and changes no bit, on any number of workers.
func TestGradientCacheIsExact(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, set := range map[string][]string{
		"images fetched": {"mix.level=input", "mix.images=fetch", "mix.input.hardest=2"},
		"live norm":      {"model.norm=batch", "mix.level=random"},
	} {
		t.Run(name, func(t *testing.T) {
			set = append(set, "train.steps=6")
			want, wantResult := undisturbed(t, parse(t, set...))
			for _, w := range []int{1, 3} {
				got, gotResult := trainWith(t, parse(t, append(set, "batch.micro=6")...), w)
				requireSameRun(t, want, got, wantResult, gotResult)
			}
		})
	}
}

// Nor does it on the fast engine, where workers have different numbers of threads, too.
func TestSameRunOnOneDNN(t *testing.T) {
	t.Parallel()
	for name, set := range map[string][]string{
		"group norm": {"train.steps=10"},
		"ResNet-18, live norm, maps mixed after layer2": {"model.arch=resnet18", "model.norm=batch", "model.width=8", "data.size=32", "data.resize=36", "mix.level=feature", "model.cut=layer2", "train.steps=4"},
	} {
		for _, p := range []engine.Precision{engine.F32, engine.BF16} {
			t.Run(fmt.Sprint(name, " ", p), func(t *testing.T) {
				if name != "group norm" {
					testenv.Long(t)
				}
				e, err := onednn.Find(p)
				if err != nil {
					t.Skip(err) // no library, or no bfloat16 on this processor
				}
				r := parse(t, set...)
				want, wantResult := trainOn(t, e, 2, r, 1)
				for _, w := range []int{2, 3} {
					got, gotResult := trainOn(t, e, 1, r, w)
					requireSameRun(t, want, got, wantResult, gotResult)
				}
			})
		}
	}
}
