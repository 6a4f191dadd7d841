package worker

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// Keys of an object store end again and again while workers join and leave, and new ones come late. Nobody has to begin again,
// and the store has the whole run in the end.
func TestKeysThatEndDuringARun(t *testing.T) {
	testenv.LongConcurrent(t)
	r := parse(t, "train.steps=40", "train.eval_every_steps=10", "train.checkpoint_every_steps=4")
	want, wantResult := undisturbed(t, r)
	keys := buckettest.EndingKeys(t)
	open := func() *bucket.Folder {
		store, err := bucket.Open(t.Context(), "s3://runs/run")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return store
	}
	store := open()
	holdsBefore := func(step run.Step) func() bool {
		before := func(records []scoring.StepRecord) (steps []run.Step) {
			for _, s := range stepsOf(records) {
				if s < step {
					steps = append(steps, s)
				}
			}
			return steps
		}
		return func() bool {
			out := t.TempDir()
			if err := store.Get(t.Context(), "steps.jsonl", rundir.JournalFile(out)); err != nil {
				return false
			}
			records, err := rundir.ReadJournal(out)
			return err == nil && slices.Equal(before(want), before(records))
		}
	}
	c := newCluster(t, 1, patient)
	c.create("run", r, 1)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	renewed, joined := make(chan struct{}), make(chan struct{})
	var began, ended atomic.Int64 // the step with which the second worker began, and the one after which the keys ended
	first := func(step run.Step) {
		switch since := began.Load(); {
		case step == 3:
			keys.End()
		case step == 9:
			keys.Renew()
			close(renewed)
			<-joined
		case since > 0 && ended.Load() == 0:
			// A worker waits only briefly for a slow store, and tries again after a later step.
			if !holdsWithin(10*time.Second, holdsBefore(run.Step(since))) && int64(step) < since+3 {
				return
			}
			assert.True(t, holdsBefore(run.Step(since))(), "what the other one cannot know")
			keys.End()
			ended.Store(int64(step))
		case since > 0 && int64(step) == ended.Load()+3:
			leave()
		}
	}
	second := func(step run.Step) {
		began.CompareAndSwap(0, int64(step))
		switch step {
		case 20, 36:
			keys.Renew()
		case 30:
			keys.End()
		}
	}
	begin := func(ctx context.Context, name string, at func(run.Step)) <-chan outcome {
		cfg := c.config("run", name, r, t.TempDir())
		cfg.Kept = open()
		cfg.OnStep = func(s run.Step, _ scoring.Loss) { at(s) }
		// The plan with a new member is held back for a while, in which the first worker could do all steps.
		if connect, once := cfg.Connect, sync.OnceFunc(func() { close(joined) }); name == "w1" {
			cfg.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
				once()
				return connect(rc)
			}
		}
		return start(ctx, cfg)
	}
	a := begin(ctx, "w0", first)
	await(t, renewed, a)
	b := begin(t.Context(), "w1", second)
	require.ErrorIs(t, (<-a).err, context.Canceled)
	require.NoError(t, (<-b).err)
	require.Greater(t, keys.Refusals(), 3)

	out := t.TempDir()
	names, err := store.List(t.Context(), "")
	require.NoError(t, err)
	for _, name := range names {
		require.NoError(t, store.Get(t.Context(), name, filepath.Join(out, name)))
	}
	got, gotResult := written(t, out)
	require.Equal(t, bare(want), bare(got))
	requireSameRun(t, want, got, wantResult, gotResult)
	step, _ := stored(t, rundir.Checkpoints(out))
	require.EqualValues(t, 40, step)
}

// holdsWithin is assert.Eventually without a failure.
func holdsWithin(limit time.Duration, condition func() bool) bool {
	return assert.Eventually(new(assert.CollectT), condition, limit, 10*time.Millisecond)
}
