package worker

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/run"
)

// storeTrainer returns a trainer of the recipe earlyBest, whose object store is the folder out.
func storeTrainer(t *testing.T, c *cluster, name, out string) *trainer {
	t.Helper()
	store, err := bucket.Open(t.Context(), buckettest.File(t, out))
	require.NoError(t, err)
	cfg := c.config("run", name, parse(t, earlyBest...), t.TempDir())
	cfg.Logger = discard()
	cfg.patience = cfg.patience.orDefault()
	cfg.Kept = store
	cfg.folder = rundir.NewWriter(t.Context(), cfg.Out, store, name)
	t.Cleanup(cfg.folder.Close)
	require.NoError(t, cfg.openImages(t.Context()))
	t.Cleanup(cfg.images.close)
	tr, err := newTrainer(&cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.close()) })
	tr.out.notes = openNotes(t.Context(), discard())
	t.Cleanup(tr.out.notes.close)
	return tr
}

// trainAlone runs a generation of one worker that hears of no later plan.
func trainAlone(ctx context.Context, tr *trainer) error {
	member := api.Member{Worker: tr.cfg.Name, Weight: 1, Shards: run.Shards{Count: tr.cfg.Recipe.Batch.Shards}}
	return tr.generation(ctx, api.Plan{Run: "run", Generation: 1, Members: []api.Member{member}}, 0)
}

// A rank 0 whose lease has expired trains on, but may upload nothing. It joins again ahead of its successor, and is then lost.
func TestAReplacedRankHandsItsOutputOver(t *testing.T) {
	t.Parallel()
	r := parse(t, earlyBest...)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	replaced, successor := storeTrainer(t, c, "w0", out), storeTrainer(t, c, "w1", out)
	replaced.cfg.OnStep = at(1, func() {
		require.NoError(t, replaced.out.insist(t.Context(), replaced.inTraining)) // ends the first upload
		log := successor.cfg.folder.Journal()
		require.NoError(t, log.Open())
		require.NoError(t, log.Close())
	})
	require.ErrorIs(t, trainAlone(t.Context(), replaced), rundir.ErrReplaced)
	require.Greater(t, replaced.step, run.Step(2))
	require.NoDirExists(t, rundir.Best(out))

	meetAll(t, successor, replaced)
	require.NoError(t, trainAlone(t.Context(), successor))
	want, _ := undisturbed(t, r)
	got, _ := written(t, out)
	require.Equal(t, bare(want), bare(got))
	_, wantBest := stored(t, rundir.Best(replaced.cfg.Out))
	step, best := stored(t, rundir.Best(out))
	require.EqualValues(t, 2, step)
	require.Equal(t, wantBest, best)

	late := storeTrainer(t, c, "w2", out)
	meetAll(t, successor, late)
	require.Nil(t, late.out.bestNetwork, "a model that the store has is not sent")
}

// A new rank 0 cuts off the line of an evaluation to repeat it. If it is lost then, the checkpoint still says that its step is evaluated.
func TestAnEvaluationThatTheLogLacksIsRepeated(t *testing.T) {
	t.Parallel()
	r := parse(t, earlyBest...)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	ctx, die := context.WithCancel(t.Context())
	defer die()
	cfg := c.config("run", "w0", r, out)
	cfg.OnStep = at(3, die)
	_, err := Run(ctx, cfg)
	require.ErrorIs(t, err, context.Canceled)
	log := rundir.NewWriter(t.Context(), out, nil, "").Journal()
	step, _ := stored(t, CheckpointDir(out))
	require.NoError(t, log.Write(run.Step(step), false, nil))
	require.NoError(t, log.Close())

	requireUndisturbed(t, r, out, start(t.Context(), c.config("run", "w1", r, out)))
	want, _ := undisturbed(t, r)
	got, _ := written(t, out)
	require.Equal(t, bare(want), bare(got))
}

// An earlier release hands a state over without its best model.
func TestAStateWithoutItsBestModelIsGivenUp(t *testing.T) {
	t.Parallel()
	tr := newTestTrainer(t, t.TempDir())
	store(t, tr, 1)
	require.NoError(t, os.WriteFile(rundir.JournalFile(tr.cfg.Out), nil, 0o644))
	tr.step = 3
	tr.best.Best = 0.5
	tr.best.BestAt = 2
	require.NoError(t, tr.out.returnForBest("w0"))
	require.EqualValues(t, 3, tr.step, "its rank 0 may still write the model")
	require.NoError(t, tr.out.returnForBest("w1"))
	require.EqualValues(t, 1, tr.step)
}
