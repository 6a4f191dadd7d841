package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// chaosFaults is the variable that says after how many faults TestAnyFateIsTheSameRun ends, and chaosSeed the seed
// of the first of its runs.
const chaosFaults, chaosSeed = "METRIX_CHAOS_FAULTS", "METRIX_CHAOS_SEED"

func number(t *testing.T, variable string, otherwise int) int {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, variable)
	return n
}

// crew is the workers of one run, who come, leave and are lost.
type crew struct {
	*cluster
	recipe  *recipe.Recipe
	engine  engine.Engine
	out     string
	random  *random.Rand
	workers []*hand
	reached chan arrival
	goOn    chan struct{}

	carrier  int // transport between the workers: byMemory, byServer or byLink
	cables   cables
	mail     mail
	silent   int        // the NATS server that is silent, or -1
	changing chan error // gets the outcome of a change of the group of coordinators; or nil
	frozen   *hand      // until thaw, or nil
	thaw     time.Time  //
	away     bool       // the output folder cannot be written
	blind    *hand      // whose images are gone, or nil
	kept     bool       // it is in an object store, and each worker has one of its own

	moved  time.Time // when a worker did a step
	pauses []pause
}

// arrival is a worker that has done a step, and waits.
type arrival struct {
	worker *hand
	step   run.Step
}

const (
	byMemory = iota // shared memory of one machine
	byServer
	byLink // direct connections, as between machines
	carriers
)

// servers is how many NATS servers there seem to be.
const servers = 2

// hand is one of the crew.
type hand struct {
	name        string
	leave       context.CancelFunc
	ways        [servers]*proxytest.Proxy // proxies in front of the NATS servers
	connections []*nats.Conn
	images      string   // folder of its own copy
	step        run.Step // the last that it has done
	done        <-chan outcome
	gone        bool // it was told to leave, was lost, or has finished
	finished    bool
}

// dial connects a worker to one of the NATS servers, and to another when that falls silent.
func (c *crew) dial(w *hand) *nats.Conn {
	var urls []string
	for _, way := range w.ways {
		urls = append(urls, "nats://"+way.Addr())
	}
	nc, err := cli.ConnectNATS(strings.Join(urls, ","), "test")
	require.NoError(c.t, err)
	c.t.Cleanup(nc.Close)
	w.connections = append(w.connections, nc)
	return nc
}

// hire starts one more worker, who is lost when it has received so many frames.
func (c *crew) hire(frames int32) *hand {
	ctx, leave := context.WithCancel(context.Background())
	w := &hand{name: fmt.Sprintf("w%d", len(c.workers)), leave: leave}
	for i := range w.ways {
		way, err := proxytest.New(strings.TrimPrefix(c.nats.URL(), "nats://"))
		require.NoError(c.t, err)
		c.t.Cleanup(func() { require.NoError(c.t, way.Close()) })
		w.ways[i] = way
	}
	nc, control := c.dial(w), c.dial(w)
	cfg := c.config("run", w.name, c.recipe, c.out)
	cfg.Data, cfg.Engine = copyImages(c.t, cfg.Data), c.engine
	w.images = cfg.Data.Root
	if c.kept {
		var err error
		cfg.Kept, err = bucket.Open(ctx, buckettest.File(c.t, c.out))
		require.NoError(c.t, err)
		cfg.Out = c.t.TempDir()
	}
	cfg.Coordinator = api.Dial(control, "test")
	cfg.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
		t, err := allreduce.NATS(nc, rc)
		if err != nil {
			return nil, err
		}
		if c.carrier == byLink {
			t = allreduce.Direct(abroad{t}, rc, &allreduce.Links{NATS: nc, Dial: c.cables.dial})
		}
		m := &mortal{Transport: carried{t, &c.mail}, die: leave}
		m.left.Store(frames)
		if c.carrier == byMemory {
			return allreduce.Direct(m, rc, nil), nil
		}
		return m, nil
	}
	cfg.OnStep = func(s run.Step, _ scoring.Loss) {
		select {
		case c.reached <- arrival{w, s}:
			<-c.goOn
		case <-ctx.Done():
		}
	}
	w.done = start(ctx, cfg)
	c.workers = append(c.workers, w)
	return w
}

// present lists the workers that train, or wait to.
func (c *crew) present() (there []*hand) {
	for _, w := range c.workers {
		if !w.gone {
			there = append(there, w)
		}
	}
	return there
}

// forever is more frames than a worker of these tests receives.
const forever = math.MaxInt32

// sail runs until the crew has finished, with a fate at each of the steps.
func (c *crew) sail(fates map[run.Step]bool) {
	for finished := false; !finished || len(c.present()) > 0; {
		if there := len(c.present()); there < 2 && !finished { // who is lost is replaced
			if there == 0 {
				c.t.Log("nobody is left, others begin again")
				c.endFaults()
				c.moved = time.Now()
			}
			c.hire(forever)
		}
		select {
		case a := <-c.reached:
			if !a.worker.gone {
				c.note(a)
				if fates[a.step] {
					delete(fates, a.step)
					c.befall(a.step)
				}
			}
			c.goOn <- struct{}{}
		case <-time.After(10 * time.Millisecond): // check which workers are done
			c.mount()
		}
		if c.frozen != nil && time.Now().After(c.thaw) {
			for _, way := range c.frozen.ways {
				way.Thaw()
			}
			c.frozen = nil
		}
		for _, w := range c.present() {
			select {
			case o := <-w.done:
				if !errors.Is(o.err, api.ErrRunOver) { // who joins at the very end may find it over
					require.NoError(c.t, o.err, w.name)
				}
				w.gone, w.finished, finished = true, true, true
			default:
			}
		}
	}
	c.endFaults()
	for _, w := range c.workers {
		w.leave()
	}
	for _, w := range c.workers {
		if !w.finished {
			<-w.done
		}
	}
}

// note notes that a worker has done a step, which it never does again.
func (c *crew) note(a arrival) {
	assert.Greater(c.t, a.step, a.worker.step, "%s does a step again", a.worker.name)
	a.worker.step = a.step
	if n := len(c.pauses); n > 0 {
		c.pauses[n-1].Duration = max(c.pauses[n-1].Duration, time.Since(c.moved))
	}
	c.moved = time.Now()
}

// bare is a record without what differs between two runs that are the same.
func bare(records []scoring.StepRecord) []scoring.StepRecord {
	var out []scoring.StepRecord
	for _, r := range records {
		r.ImagesPerSecond, r.Generation, r.Workers, r.SentBytes, r.SentFrames, r.Reason = 0, 0, 0, 0, 0, ""
		if r.Evaluation != nil {
			e := *r.Evaluation
			e.Seconds = 0
			r.Evaluation = &e
		}
		out = append(out, r)
	}
	return out
}

// stored is the network in the newest checkpoint of a folder, and its step.
func stored(t *testing.T, folder string) (int64, []checkpoint.Tensor) {
	t.Helper()
	path, _, err := checkpoint.Find(folder)
	require.NoError(t, err)
	m, files, err := checkpoint.Load(path)
	require.NoError(t, err)
	return m.Step, files[rundir.ModelFile]
}

// Whatever befalls workers, coordinators, servers, connections, frames and the output folder (fates): the run is the
// same to the last line and the last bit: its log, its result, its last and its best network.
func TestAnyFateIsTheSameRun(t *testing.T) {
	testenv.LongConcurrent(t)
	t.Parallel()
	published := []string{ // what the recipes of other papers need
		"model.pool=max", "model.head=plain_norm_linear", "model.head_init=uniform", "batch.by_size=pad",
		"data.augment={crop: fixed, padding: 2}", "schedule={name: multistep, milestones: [1.5], milestone_steps: [17]}",
	}
	kinds := [][]string{
		{"mix.level=random", "loss.group_classes=2", "batch.by_size=drop", "data.augment.crop=fixed"},
		slices.Concat(allNegatives, published, []string{"batch.spread=yes", "loss.group_classes=2"}), // fused, if XLA's plugin is there
		{"loss.form=proxy_anchor", "mix.level=feature", "loss.proxy_std=0.125"},
		{"mix.level=feature", "mix.hardest=0"},
		{"memory.size=61", "mix.memory=yes", "batch.spread=yes"},
		{"model.norm=batch", "loss.form=contrastive", "mix.hardest=2", "train.wire=short"},
		{"optimizer.ema_decay=0.9", "model.norm=batch", "schedule.head_only_epochs=1", "schedule.head_only_statistics=batch", "batch.independent=yes"},
		{"loss.form=arcface", "mix.level=none", "loss.sample_rate=0.6"},
		{"loss.form=proxy_anchor", "loss.sample_rate=0.6", "optimizer.ema_decay=0.9"},
		{"loss.form=proxy_anchor", "train.wire=byte"},
		sumWithMemory,
	}
	quiet := map[int]string{} // folders of undisturbed runs, by kind
	fusing := xlaOnCPU(t)
	var pauses []pause
	for seed := number(t, chaosSeed, 1+int(testenv.FirstSeed(t))); len(pauses) < number(t, chaosFaults, 6) && !t.Failed(); seed++ {
		kind := seed % len(kinds)
		r := parse(t, slices.Concat(kinds[kind], fatedLength)...)
		var eng engine.Engine = gorgonia.New()
		if kind == 1 && fusing != nil {
			eng = fusing
		}
		if quiet[kind] == "" {
			quiet[kind] = trainInto(t, eng, 1, r, 1)
		}
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			pauses = append(pauses, requireSameFate(t, seed, (seed+seed/len(kinds))%carriers, r, eng, quiet[kind])...)
		})
	}
	t.Log(summary(pauses))
}

// The one seed of TestAnyFateIsTheSameRun in CI has a fused step, which has no memory.
func TestAnyFateOfASumWithAMemoryIsTheSameRun(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	r := parse(t, slices.Concat(sumWithMemory, fatedLength)...)
	quiet := trainInto(t, gorgonia.New(), 1, r, 1)
	requireSameFate(t, 1, 1, r, gorgonia.New(), quiet)
	log, err := os.ReadFile(filepath.Join(quiet, "steps.jsonl"))
	require.NoError(t, err)
	require.Equal(t, 24, strings.Count(string(log), `"third":`), "every step logs every term")
	require.Equal(t, 6, strings.Count(string(log), `"third":0}`), "while it waits")
}

var (
	fatedLength = []string{"train.steps=24", "train.eval_every_steps=5", "train.checkpoint_every_steps=4"}
	// sumWithMemory begins to fill its memory between two checkpoints, and then wraps around.
	sumWithMemory = []string{
		"loss.form=proxy_anchor", "loss.proxy_std=0.125", "loss.sample_rate=0.6", "memory={size: 61, start_step: 6, start: empty}",
		"loss.second={form: sup_ap, weight: 0.5}", "loss.third={form: contrastive, memory: wait}",
		"model.head=plain_norm", "model.dim=32", "batch.by_size=drop", "batch.spread=yes",
	}
)

// requireSameFate trains a recipe through the faults of a seed, and compares the run with the undisturbed one in the folder quiet.
func requireSameFate(t *testing.T, seed, carrier int, r *recipe.Recipe, eng engine.Engine, quiet string) []pause {
	c := &crew{
		cluster: newCluster(t, []int{3, 1, 3}[seed%3], 0), recipe: r, engine: eng, out: filepath.Join(t.TempDir(), "out"),
		carrier: carrier, silent: -1, kept: seed%5 < 2,
		random: random.Of(uint64(seed), random.Test), reached: make(chan arrival), goOn: make(chan struct{}),
	}
	c.create("run", r, 1+seed%2) // with one required worker, the first faults may hit a worker that has not joined yet
	for range 2 + c.random.IntN(2) {
		c.hire(forever)
	}
	steps := map[run.Step]bool{}
	for s := 1; s < 23; s += 2 + c.random.IntN(3) {
		steps[run.Step(s)] = true
	}
	c.sail(steps)
	want, wantResult := written(t, quiet)
	got, gotResult := written(t, c.out)
	require.Equal(t, bare(want), bare(got))
	requireSameRun(t, want, got, wantResult, gotResult)
	require.Equal(t, wantResult.Best.Step, gotResult.Best.Step)
	for _, folder := range []func(string) string{rundir.Checkpoints, rundir.Best} {
		wantStep, wantNetwork := stored(t, folder(quiet))
		step, network := stored(t, folder(c.out))
		require.Equal(t, wantStep, step)
		require.Equal(t, wantNetwork, network)
	}
	return c.pauses
}
