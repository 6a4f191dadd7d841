package worker

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// earlyBest makes the first evaluation the best: the later ones are equal. Only the last checkpoint is kept.
var earlyBest = []string{"optimizer.lr=1e-12", "train.steps=6", "train.eval_every_steps=2", "train.keep=1"}

// onMessage is a log handler that calls f for a message.
type onMessage struct {
	slog.Handler
	message string
	f       func()
}

func (h onMessage) Enabled(context.Context, slog.Level) bool { return true }

func (h onMessage) Handle(_ context.Context, r slog.Record) error {
	if r.Message == h.message {
		h.f()
	}
	return nil
}

// The only worker that has the best model dies before it could write it. One that has joined since has received that model.
func TestTheBestModelIsLostWithItsWorker(t *testing.T) {
	t.Parallel()
	r := parse(t, earlyBest...)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	require.NoError(t, os.WriteFile(rundir.Best(out), nil, 0o644)) // a file in its place
	ctx, die := context.WithCancel(t.Context())
	defer die()
	evaluated, joined := make(chan struct{}), make(chan struct{})
	first, heir := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	first.patience.unwritableOutput = time.Hour
	heir.OnStep = at(2, func() { t.Error("the heir repeats a step") })
	first.OnStep = at(3, sync.OnceFunc(func() { close(evaluated) }))
	heir.Logger = slog.New(onMessage{slog.DiscardHandler, "generation begins", sync.OnceFunc(func() { close(joined) })})
	a := start(ctx, first)
	await(t, evaluated, a)
	b := start(t.Context(), heir)
	await(t, joined, b)
	die()
	require.ErrorIs(t, (<-a).err, context.Canceled)
	require.NoError(t, os.Remove(rundir.Best(out)))

	requireUndisturbed(t, r, out, b)
	step, _ := stored(t, rundir.Best(out))
	require.EqualValues(t, 2, step)
}

// A run whose best model is gone for good fails for all workers, and reports nothing.
func TestARunThatCannotDeliverFails(t *testing.T) {
	t.Parallel()
	r := parse(t, earlyBest...)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	stop := make(chan struct{})
	cfg := c.config("run", "w0", r, out)
	cfg.Stop = stop
	cfg.OnStep = at(5, func() { close(stop) })
	_, err := Run(t.Context(), cfg)
	require.ErrorIs(t, err, ErrStopped)
	require.NoError(t, os.RemoveAll(rundir.Best(out)))

	_, err = Run(t.Context(), c.config("run", "w1", r, out))
	require.ErrorIs(t, err, rundir.ErrBestLost)
	require.ErrorContains(t, err, "the model of step 2 is missing or damaged in "+rundir.Best(out))
	require.NoFileExists(t, rundir.ResultFile(out))
	waitFor(t, c, func(s api.RunStatus) bool { return s.Phase == api.Failed })
}
