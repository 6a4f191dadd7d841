package worker

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// quiet are the runs of undisturbed, by recipe.
var quiet sync.Map

type quietRun struct {
	steps  []scoring.StepRecord
	result *scoring.Result
}

// undisturbed is the run of one worker that all others must equal. Tests of one recipe share it.
func undisturbed(t *testing.T, r *recipe.Recipe) ([]scoring.StepRecord, *scoring.Result) {
	t.Helper()
	text := string(r.Canonical())
	stored, _ := quiet.Load(text)
	q, ok := stored.(quietRun)
	if !ok {
		q.steps, q.result = trainWith(t, r, 1)
		quiet.Store(text, q)
	}
	return q.steps, q.result
}

// at returns an OnStep that calls f once, after the given step.
func at(step run.Step, f func()) func(run.Step, scoring.Loss) {
	return func(s run.Step, _ scoring.Loss) {
		if s == step {
			f()
		}
	}
}

// await waits for an event that a worker causes, and fails if the worker ends without it.
func await(t *testing.T, event <-chan struct{}, worker <-chan outcome) {
	t.Helper()
	select {
	case <-event:
	case o := <-worker:
		t.Fatalf("the worker ended before the event, with the error %v", o.err)
	}
}

// With one thread, other goroutines may not run for many short steps.
func TestNoStepBeginsAfterAStop(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, c := keepingRecipe(t), newCluster(t, 1, patient)
	for i := range 10 {
		id, stop, last := run.ID(fmt.Sprint("run", i)), make(chan struct{}), run.Step(0)
		c.create(id, r, 1)
		cfg := c.config(id, "w0", r, t.TempDir())
		cfg.Stop, cfg.OnStep = stop, func(s run.Step, _ scoring.Loss) {
			if last = s; s == 5 {
				close(stop)
			}
		}
		require.ErrorIs(t, (<-start(t.Context(), cfg)).err, ErrStopped)
		require.EqualValues(t, 5, last)
	}
}

// requireUndisturbed waits for workers that must finish, and compares.
func requireUndisturbed(t *testing.T, r *recipe.Recipe, out string, workers ...<-chan outcome) {
	t.Helper()
	for _, done := range workers {
		require.NoError(t, (<-done).err)
	}
	got, gotResult := written(t, out)
	want, wantResult := undisturbed(t, r)
	requireSameRun(t, want, got, wantResult, gotResult)
}

func TestAWorkerThatLeavesIsNotMissed(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 3)
	ctx, gone := context.WithCancel(context.Background())
	leaver := c.config("run", "w1", r, out)
	leaver.OnStep = at(5, gone)
	a, b := start(context.Background(), c.config("run", "w0", r, out)), start(context.Background(), c.config("run", "w2", r, out))
	left := start(ctx, leaver)
	require.ErrorIs(t, (<-left).err, context.Canceled)
	requireUndisturbed(t, r, out, a, b)
}

func TestAWorkerThatJoinsTakesShards(t *testing.T) { joinARun(t, parse(t)) }

func TestSampledProxiesAfterAJoinAndAResume(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	set := []string{"loss.form=arcface", "batch.classes=4", "loss.shards=2", "optimizer.average=0.8"}
	r := parse(t, append(set, "loss.sample_rate=0.6")...)
	joinARun(t, r)
	resumeAfterAStop(t, r)
	sampled, _ := undisturbed(t, r)
	all, _ := undisturbed(t, parse(t, append(set, "train.steps=1")...))
	require.Less(t, losses(sampled)[0], losses(all)[0], "fewer classes compete")
}

func joinARun(t *testing.T, r *recipe.Recipe) {
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	reached, joined := make(chan struct{}), make(chan struct{})
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	first.OnStep = at(5, func() { close(reached); <-joined }) // so that there is a run left to join
	connect := second.Connect
	second.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
		close(joined)
		return connect(rc)
	}
	a := start(context.Background(), first)
	await(t, reached, a)
	b := start(context.Background(), second)
	requireUndisturbed(t, r, out, a, b)
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.Equal(t, 1, records[1].Workers)
	require.Equal(t, 2, records[len(records)-1].Workers)
}

func TestTheLeaderOfTheCoordinatorsIsLost(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 3, patient), t.TempDir()
	c.create("run", r, 2)
	killer := c.config("run", "w0", r, out)
	killer.OnStep = at(5, c.loseLeader)
	a, b := start(context.Background(), killer), start(context.Background(), c.config("run", "w1", r, out))
	requireUndisturbed(t, r, out, a, b)
}

// A coordinator that keeps nothing on a disk forgets the run when it is restarted. The workers give it back,
// also if that happens when the last step is done.
func TestTheCoordinatorForgetsTheRun(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	restarts := c.config("run", "w0", r, out)
	restarts.OnStep = func(s run.Step, _ scoring.Loss) {
		if s == 5 || s == 20 {
			c.loseLeader()
			c.add(coordinator.Config{ID: "c0", Lease: patient})
		}
	}
	a, b := start(context.Background(), restarts), start(context.Background(), c.config("run", "w1", r, out))
	requireUndisturbed(t, r, out, a, b)
}

// A stopped run goes on from its checkpoint, which has its memory of rows and its average of weights, as if it had not stopped, with
// another number of workers.
func TestResumeAfterAStop(t *testing.T) {
	t.Parallel()
	resumeAfterAStop(t, parse(t, "memory.size=61", "mix.memory=yes", "optimizer.average=0.8", "model.norm=batch"))
}

func resumeAfterAStop(t *testing.T, r *recipe.Recipe) {
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	stop := make(chan struct{})
	var reached atomic.Int32
	var workers []<-chan outcome
	for i := range 2 {
		cfg := c.config("run", fmt.Sprintf("w%d", i), r, out)
		cfg.Stop = stop
		cfg.OnStep = at(7, func() {
			if reached.Add(1) == 2 { // whichever is rank 0 has done the step
				close(stop)
			}
		})
		workers = append(workers, start(context.Background(), cfg))
	}
	for _, done := range workers {
		o := <-done
		require.ErrorIs(t, o.err, ErrStopped)
		require.False(t, o.result.Finished)
	}
	path, _, err := checkpoint.Find(rundir.Checkpoints(out))
	require.NoError(t, err)
	m, err := checkpoint.Verify(path)
	require.NoError(t, err)
	require.GreaterOrEqual(t, m.Step, int64(7))
	elsewhere := t.TempDir()
	a, b := start(context.Background(), c.config("run", "a", r, elsewhere)), start(context.Background(), c.config("run", "b", r, elsewhere))
	for _, done := range []<-chan outcome{a, b} {
		err := (<-done).err
		require.ErrorContains(t, err, fmt.Sprintf("run run has a checkpoint of step %d (%s), but", m.Step, path))
		require.ErrorContains(t, err, "or start again with another run name")
	}
	var again []<-chan outcome
	for i := range 3 {
		again = append(again, start(context.Background(), c.config("run", fmt.Sprintf("again%d", i), r, out)))
	}
	requireUndisturbed(t, r, out, again...)
}

// hooked is an engine that calls before each forward.
type hooked struct {
	engine.Engine
	before func(engine.Mode)
}

func (h hooked) Open(c engine.Config) (engine.Replica, error) {
	r, err := h.Engine.Open(c)
	return hookedReplica{r, h.before}, err
}

type hookedReplica struct {
	engine.Replica
	before func(engine.Mode)
}

func (r hookedReplica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	r.before(opt.Mode)
	return r.Replica.Forward(x, n, opt)
}

// An evaluation is left when the worker is asked to stop, and done when the run goes on. The test is not parallel, since the stop
// takes a goroutine to arrive.
func TestAStopEndsAnEvaluation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that yielding runs that goroutine
	r := parse(t, "train.eval_every_steps=10", "train.checkpoint_every_steps=0")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	stop := make(chan struct{})
	cfg := c.config("run", "w0", r, out)
	cfg.Stop = stop
	trained := false
	cfg.Engine = hooked{cfg.Engine, func(mode engine.Mode) {
		if trained && mode == engine.Eval {
			trained = false
			close(stop)
			runtime.Gosched()
		}
		trained = trained || mode == engine.Train
	}}
	require.ErrorIs(t, (<-start(context.Background(), cfg)).err, ErrStopped)
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.EqualValues(t, 10, records[len(records)-1].Step)
	require.Nil(t, records[len(records)-1].Evaluation)
	again := start(context.Background(), c.config("run", "again", r, out))
	requireUndisturbed(t, r, out, again)
}

func TestADivergedRunFailsWithARemedy(t *testing.T) {
	t.Parallel()
	r := parse(t, "optimizer.name=sgd", "optimizer.lr=1000", "optimizer.weight_decay=1000", "optimizer.clip_value=0")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	a, b := start(context.Background(), c.config("run", "w0", r, out)), start(context.Background(), c.config("run", "w1", r, out))
	require.ErrorContains(t, (<-a).err, "lower optimizer.lr")
	require.ErrorContains(t, (<-b).err, "lower optimizer.lr")
	status, err := c.client.Status(context.Background())
	require.NoError(t, err)
	require.Equal(t, api.Failed, status.Runs[0].Phase)
}

// waitFor asks for the run's status until it is as wanted.
func waitFor(t *testing.T, c *cluster, wanted func(api.RunStatus) bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		s, err := c.client.Status(context.Background())
		return err == nil && len(s.Runs) == 1 && wanted(s.Runs[0])
	}, time.Minute, 10*time.Millisecond)
}

// renamed is an engine under another name.
type renamed struct{ engine.Engine }

func (renamed) Description() string { return "another" }

// A worker that would compute other bits is refused with a sentence, and disturbs nobody.
func TestAWorkerThatWouldComputeOtherBitsIsRefused(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	other, less := c.config("run", "w1", r, out), c.config("run", "w2", r, out)
	other.Engine = renamed{other.Engine}
	data, train := *less.Data, *less.Data.Train
	train.Images = slices.Clone(train.Images)
	train.Images[3], train.Images[4] = train.Images[4], train.Images[3]
	data.Train, less.Data = &train, &data
	first := c.config("run", "w0", r, out)
	first.OnStep = at(5, func() {
		_, err := Run(context.Background(), other)
		assert.ErrorIs(t, err, api.ErrUnfit)
		assert.ErrorContains(t, err, "its engine is another, the run's is gorgonia")
		_, err = Run(context.Background(), less)
		assert.ErrorContains(t, err, "give all workers the same images")
	})
	requireUndisturbed(t, r, out, start(context.Background(), first))
	_, result := written(t, out)
	require.Equal(t, 1, result.Generations)
}
