package worker

import (
	"cmp"
	"errors"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/tfevents"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/loader"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
	"github.com/metrixml/metrix/step"
)

// trainer takes a run from one step to the next. It outlives generations. Its parts can be read by themselves.
type trainer struct {
	state   // of the run
	times   timetable
	out     output // what is due in the output folder
	shown   shown  // what people see meanwhile
	figures        // what it tells of its own part

	sampler     *sampler.Sampler
	source      *loader.Source
	pixels      []float32 // of the images that an evaluation embeds at a time
	schedule    optim.Schedule
	findings    *evaluate.Findings // of the test stage, once it is done
	finished    bool
	collapse    collapse
	instruments *instruments
	progress    progress
	onProgress  func(api.Progress)
}

func newTrainer(cfg *Config) (t *trainer, err error) {
	r := cfg.Recipe
	t = &trainer{schedule: r.NewSchedule(), onProgress: func(api.Progress) {}}
	if t.instruments, err = newInstruments(); err != nil {
		return nil, err
	}
	t.figures = figures{phases: newPhases(t.instruments.phase), waits: map[string]float64{}}
	plan := cfg.Plan
	if plan == nil && r.Searches() {
		if plan, err = split.New(cfg.Data, r); err != nil {
			return nil, err
		}
	}
	train := split.Trained(cfg.Data, plan, r)
	if t.sampler, err = r.NewSampler(train); err != nil {
		return nil, err
	}
	epoch := t.sampler.StepsPerEpoch()
	t.times = newTimetable(r, epoch)
	c, err := stepConfig(cfg, train, t.sampler)
	if err != nil {
		return nil, err
	}
	c.Phase, c.Begin = t.phases.done, t.beginPhase
	t.source = &loader.Source{
		Seed: r.Seed, Sampler: t.sampler, Split: train, Images: train.Cache(loader.CacheBytes),
		Transform: r.Data.Transform(), Threads: cfg.Threads, ByShard: c.GradientCache, Logger: cfg.Logger, Loaded: &t.progress.done,
	}
	t.state = state{cfg: cfg, log: cfg.Logger, network: c.Network, form: c.Loss, classes: train, plan: plan, best: rundir.Selection{Best: -1}}
	if t.method = (&stepping{trainer: t}); split.HasStage(split.SearchStage, r, plan) {
		t.method, c.Average = newSearching(t), 0 // its candidates have averages of their own
	}
	t.out = output{state: &t.state, eventFile: tfevents.New(cfg.Out), changed: t.faultChanged, begin: t.beginPhase}
	if cfg.images != nil {
		cfg.images.show = t.showPhases()
	}
	t.shown = shown{cfg: cfg, total: t.times.total}
	if r.KeepsFeatures() {
		if t.trunk, err = newTrunk(cfg, t.showPhases()); err != nil {
			return nil, err
		}
	}
	if t.steps, err = step.New(c); err != nil {
		return nil, err
	}
	t.source.Accelerated = len(engine.Accelerators(t.steps.Replica())) > 0
	return t, t.restore()
}

// stepConfig describes the steps that a recipe asks for.
func stepConfig(cfg *Config, train *dataset.Split, s *sampler.Sampler) (c step.Config, err error) {
	r := cfg.Recipe
	o := r.Optimizer
	c = step.Config{
		Seed: r.Seed, Engine: cfg.Engine, AsReleased: cfg.asReleased, Threads: cfg.Threads, Frozen: r.Model.BatchNorm == "frozen",
		Rows: s.Rows(), Shards: r.Batch.Shards, GradientCache: r.Batch.GradientCache == "on", Scratch: cmp.Or(cfg.Scratch, cfg.Out),
		Classes: len(train.Classes), SampledClasses: r.SampledClasses(len(train.Classes)), LossShards: r.Loss.Shards,
		Mix:        step.Mix{MixConfig: r.Mix.Config(), WithinShards: r.Mix.Partners == "shard", FetchImages: r.Mix.Images == "fetch"},
		Memory:     step.Memory{Size: r.Memory.Size, Start: run.Step(r.Memory.StartStep)},
		Orthogonal: r.Semi.Orthogonal == "yes",
		Optimizer:  optim.Config{Name: o.Name, Momentum: o.Momentum, Betas: [2]float64(o.Betas), Eps: o.Eps, Threads: cfg.Threads},
		Decay:      o.WeightDecay, ProxyRate: o.ProxyLRScale, ClipValue: o.ClipValue, ClipNorm: o.ClipNorm, Average: o.Average, Short: r.Train.Wire == "short",
		Schedule: r.NewSchedule(), PerEpoch: s.StepsPerEpoch(),
	}
	c.Scaled = r.Train.Wire == "byte"
	c.Mix.EmbeddingsWithinShards = c.Mix.WithinShards && !compat.Of(r).EmbeddingsAcrossShards
	c.AverageWarmup = !compat.Of(r).ConstantEMADecay && !r.Searches()
	if r.Mix.Wire == "bfloat16" {
		c.Mix.Wire = allreduce.BFloat16
	}
	if r.Semi.Unlabelled > 0 {
		c.Semi = &step.Semi{Config: r.Semi.Config(), Weight: r.Semi.Weight}
	}
	if c.Loss, err = r.Loss.NewForm(); err != nil {
		return c, err
	}
	c.Loss.Float32 = !compat.Of(r).Float64Softmax
	if c.Loss.Fit != nil {
		var images []int // of each class
		for _, class := range train.ByClass() {
			images = append(images, len(class))
		}
		c.Loss.Fit(images)
	}
	if r.KeepsFeatures() {
		c.Network, err = r.NewHead()
		return c, err
	}
	if c.Network, err = r.NewNetwork(); err != nil {
		return c, err
	}
	c.Rate, err = r.NewRate()
	return c, err
}

func (t *trainer) close() error { return errors.Join(t.steps.Close(), t.out.eventFile.Close()) }

// figures are what a worker tells of its own part in a run.
type figures struct {
	phases      *phases
	trained     run.Step // steps done by this process
	trainTime   time.Duration
	waits       map[string]float64
	late        float64 // see api.Progress
	generations int
	world       int
	rate        rate
	logged      time.Time // a step, for people
	slowNetwork networkWatch
}
