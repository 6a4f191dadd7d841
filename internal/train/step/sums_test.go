package step_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
)

// lossOptions are the sums of losses and the starts of the memory that random recipes draw. A fused step with all negatives has no memory.
func lossOptions(fused bool) []string {
	options := []string{
		"loss.weight=0.5", "loss.params.count_query=1", "loss.second.form=sup_ap", "loss.second.form=triplet loss.second.params.hard=1",
		"loss.second.weight=0.25", "loss.third.form=contrastive loss.third.reduction=nonzero",
	}
	if fused {
		return options
	}
	return append(options, "memory.size=32 memory.start_step=1 memory.start=empty", "loss.second.memory=no", "loss.second.memory=wait")
}

func mustResolve(t *testing.T, set ...string) *recipe.Recipe {
	r, err := resolve(set...)
	require.NoError(t, err)
	return r
}

const plainSGD = "optimizer.name=sgd optimizer.momentum=0 optimizer.weight_decay=0 optimizer.clip_value=0 optimizer.lr=0.1 train.steps=1"

// A step of plain SGD is linear in the loss.
func TestASumHasTheWeightedValuesAndUpdatesOfItsTerms(t *testing.T) {
	e := gorgonia.New()
	alone := func(set string) trained { return train(t, mustResolve(t, plainSGD, set), e, 3) }
	const first = "loss.form=proxy_anchor loss.sample_rate=0.75 mix.level=feature"
	a, b, c := alone(first), alone("loss.form=triplet loss.params.margin=0.3 loss.reduction=mean"), alone("loss.form=sup_ap")
	r := mustResolve(t, plainSGD, first, "loss.weight=0.01",
		"loss.second.form=triplet loss.second.params.margin=0.3 loss.second.reduction=mean loss.second.weight=2", "loss.third.form=sup_ap loss.third.weight=0.5")
	sum := train(t, r, e, 3)
	got := sum.losses[0]
	require.InEpsilonSlice(t, []float64{0.01 * a.losses[0].Clean, 0.01 * a.losses[0].Mixed, 2 * b.losses[0].Clean, 0.5 * c.losses[0].Clean},
		[]float64{got.Clean, got.Mixed, got.Terms[0], got.Terms[1]}, 1e-5)
	require.Equal(t, got.Clean+got.Mixed+got.Terms[0]+got.Terms[1], got.Total())
	want := make([]float32, len(sum.moved))
	for i := range want {
		want[i] = 0.01*a.moved[i] + 2*b.moved[i] + 0.5*c.moved[i]
	}
	require.InDeltaSlice(t, want, sum.moved, 1e-4*float64(slices.Max(want)))
	require.Equal(t, sum.state, train(t, r, e, 1, 2).state, "two workers")
}

func TestEachTermUsesTheMemoryAsItIsTold(t *testing.T) {
	second := func(set string) (values []float64) {
		r := mustResolve(t, "optimizer.lr=1e-12 loss.form=contrastive loss.second.form=supcon", set)
		for _, loss := range train(t, r, gorgonia.New(), 3).losses {
			values = append(values, loss.Terms[0])
		}
		return values
	}
	const memory = "memory.size=32 memory.start_step=1 "
	batch := second("")
	require.InDeltaSlice(t, batch, second(memory+"loss.second.memory=no"), 1e-5)
	require.InDeltaSlice(t, []float64{0, batch[1], batch[2]}, second(memory+"memory.start=empty loss.second.memory=wait"), 1e-5)
	empty := second(memory + "memory.start=empty loss.form=arcface")
	require.InDeltaSlice(t, batch[:2], empty[:2], 1e-5)
	require.Greater(t, empty[2], batch[2]+0.1, "twice the candidates")
}

func TestSumsStayOnXLAAndKeepTheirBitsOnAnyWorkers(t *testing.T) {
	testenv.Long(t)
	cpu, one, two := step.OnOneDNN(t), step.OnXLA(t, 1), step.OnXLA(t, 2)
	const memory = "memory.size=16 memory.start_step=1 memory.start=empty train.steps=4 "
	for set, wantFused := range map[string]bool{
		memory + "loss.form=arcface loss.sample_rate=0.75 loss.second.form=triplet loss.second.params.hard=1":               true,
		memory + "loss.form=contrastive mix.level=embed loss.shards=2 loss.second.form=sup_ap loss.second.memory=wait":      true,
		allNegatives + " loss.weight=0.5 loss.second.form=triplet loss.third.form=contrastive loss.third.reduction=nonzero": true,
		sameClass + " loss.form=recall_at_k loss.params.count_query=1 loss.second.form=triplet batch.gradient_cache=on":     false,
		"loss.form=arcface loss.second.form=triplet loss.second.params.swap=1 batch.gradient_cache=on":                      false,
	} {
		t.Run(set, func(t *testing.T) {
			r := mustResolve(t, set)
			w := workersOf(t, r, two, 3)[0]
			_, fused, _ := w.PathOf(w.place, w.batch(3))
			require.Equal(t, wantFused, fused)
			alone, err := w.train(t.Context(), r.Train.Steps)
			require.NoError(t, err)
			reason := engine.Accelerators(w.Replica())[0].(engine.LossReporter).LossOnHost()
			require.Equal(t, r.Loss.Second.Params["swap"] != 0, reason != "", "on the host: %q", reason)
			want, got := train(t, r, cpu, 3), train(t, r, one, 3)
			require.NotZero(t, got.losses[2].Terms[0])
			requireClose(t, want, got)
			require.True(t, slices.Equal(want.state, train(t, r, cpu, 1, 1, 1).state), "three workers on the CPU")
			require.True(t, slices.Equal(got.state, train(t, r, two, 1, 2).state), "two workers with two devices each")
			require.True(t, slices.Equal(got.state, alone.state), "one worker with two devices")
		})
	}
}

func TestTheDryRunSaysWhenTheHostComputesTheLoss(t *testing.T) {
	const crowded = "loss.form=triplet batch.classes=8 batch.images=64 batch.shards=1 memory.size=1536 "
	for set, want := range map[string]string{
		"loss.form=arcface": "",
		"loss.form=arcface loss.second.form=triplet loss.second.weight=0.5":    "^arcface \\+ 0.5 x triplet$",
		"loss.form=arcface loss.second.form=triplet loss.second.params.swap=1": "on the host, since the loss triplet with swap",
		crowded:                        "on the host, since a shard of the loss compares too many",
		crowded + "loss.params.hard=1": "",

		crowded + "loss.form=supcon loss.second.form=sup_ap":                       "on the host",
		crowded + "loss.form=supcon loss.second.form=sup_ap loss.second.memory=no": "sup_ap$",
	} {
		r := mustResolve(t, set)
		data, train := expectedData(t, r)
		plan, err := dryrun.Of(r, nil, data, train)
		require.NoError(t, err)
		require.NoError(t, plan.OnGPUs(r, 1))
		require.Regexp(t, want, plan.Loss, set)
		require.Equal(t, want == "", plan.Loss == "", set)
	}
}
