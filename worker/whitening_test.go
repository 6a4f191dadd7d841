package worker

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// whiteningRecipe takes one step that hardly moves the weights, so that the run scores like the initial head.
func whiteningRecipe(t *testing.T, set ...string) *recipe.Recipe {
	return parse(t, append([]string{
		"model={arch: conv4, width: 8, head: residual, search: whitening}", "mix.level=none", "data.protocol=halves", "train.steps=1", "optimizer.lr=1e-9",
	}, set...)...)
}

func TestFineTuningBeginsWithWhitening(t *testing.T) {
	t.Parallel()
	set := lit(t)
	train := func(workers int, settings ...string) (string, *scoring.Result) {
		out := trainSet(t, set, gorgonia.New(), 1, whiteningRecipe(t, settings...), workers)
		_, result := written(t, out)
		return out, result
	}
	_, plain := train(1, "model.search=none")
	out, whitened := train(1)
	require.Equal(t, plain.Untrained.Metrics, whitened.Untrained.Metrics, "step 0 is the model as it was given")
	require.Greater(t, whitened.Final.Metrics.MAPAtR, plain.Final.Metrics.MAPAtR+0.02)
	_, shared := train(3)
	require.Equal(t, whitened.ParameterHash, shared.ParameterHash)

	from := "model.pretrained=" + rundir.Checkpoints(out)
	_, kept := train(1, from, "model.search=none")
	_, again := train(1, from)
	require.Equal(t, kept.ParameterHash, again.ParameterHash, "a trained head is kept")
}

var whitensTwice = []string{"model.search=auto", "schedule.name=cosine", "train.steps=2"}

func TestFineTuningEndsWithWhitening(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	set := lit(t)
	for _, average := range []string{"optimizer.average=0", "optimizer.average=0.5"} {
		// The earlier run's head is not zero, so the first step keeps it, and it is far from whitening.
		from := "model.pretrained=" + rundir.Checkpoints(trainSet(t, set, gorgonia.New(), 1, whiteningRecipe(t, "model.search=none"), 1))
		train := func(workers int, settings ...string) *scoring.Result {
			_, result := written(t, trainSet(t, set, gorgonia.New(), 1, whiteningRecipe(t, slices.Concat(whitensTwice, []string{from, average}, settings)...), workers))
			return result
		}
		plain, whitened := train(1, "model.search=whitening"), train(1)
		require.Greater(t, whitened.Final.Metrics.MAPAtR, plain.Final.Metrics.MAPAtR+0.02, average)
		require.Equal(t, whitened.ParameterHash, train(3).ParameterHash, average)
	}
}

func TestTheTrainedHeadIsEvaluatedBeforeTheWhitening(t *testing.T) {
	evaluated := func(settings ...string) (steps []run.Step) {
		cfg := trainerConfig(t, t.TempDir())
		cfg.Recipe = whiteningRecipe(t, slices.Concat(whitensTwice, []string{"train.steps=9", "train.eval_every_epochs=1"}, settings)...)
		tr, err := newTrainer(t.Context(), cfg)
		require.NoError(t, err)
		require.NoError(t, tr.close())
		times := tr.times
		times.epoch = 5
		for step := range times.total + 1 {
			if times.evaluates(step) {
				steps = append(steps, step)
			}
		}
		return steps
	}
	require.Equal(t, []run.Step{0, 5, 8, 9}, evaluated())
	require.Equal(t, []run.Step{0, 5, 9}, evaluated("model.search=whitening"))
	require.Equal(t, []run.Step{0, 5, 9}, evaluated("data.protocol=all"), "nothing is selected")
}

// A worker dies at a frame of either whitening or of a step, and the other one finishes.
func TestWhiteningSurvivesAWorker(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	r, set := whiteningRecipe(t, append([]string{"optimizer.average=0.5", "optimizer.lr=1e-3"}, whitensTwice...)...), lit(t)
	_, want := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	for frames, died := int32(8), true; died; frames += stride(11) {
		c, out := newCluster(t, 1, patient), t.TempDir()
		c.create("run", r, 2)
		ctx, die := context.WithCancel(context.Background())
		dies, lives := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
		dies.Data, dies.Connect = set, dieAfter(frames, die, dies.Connect)
		lives.Data, lives.Connect = set, dieAfter(math.MaxInt32, nil, lives.Connect)
		first, second := start(ctx, dies), start(context.Background(), lives)
		require.NoError(t, (<-second).err)
		died = (<-first).err != nil
		die()
		_, got := written(t, out)
		require.Equal(t, want.ParameterHash, got.ParameterHash, "after %d frames", frames)
		require.Equal(t, want.Untrained.Metrics, got.Untrained.Metrics, "after %d frames", frames)
	}
}
