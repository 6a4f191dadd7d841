package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/internal/training/loader"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/step"
)

// search is what a run with model.search has in place of steps. Its step 0 is the pretrained model, and its step 1 the chosen head.
// The result follows from the features and the seed, so whoever lacks it after a crash or a join finds it again.
type search struct {
	headsearch.Search
	cfg    *Config
	result *headsearch.Result
}

func newSearch(cfg *Config, plan *protocol.Plan, dim, perEpoch int) *search {
	r := cfg.Recipe
	s := &search{cfg: cfg, Search: headsearch.Search{Plan: plan, Dim: dim, Mixing: []bool{r.Mix.Level != "none"}}}
	s.Train = s.train
	if _, err := s.recipe(true, nil); err == nil && !s.Mixing[0] { // some losses cannot mix
		s.Mixing = append(s.Mixing, true)
	}
	times := timetable{train: r.Train, epoch: run.Step(perEpoch), total: run.Step(r.NewSchedule().Total(perEpoch))}
	for at := run.Step(1); at <= times.total && r.Model.Search != "whitening"; at++ {
		if times.evaluates(at) {
			s.Stops = append(s.Stops, int64(at))
		}
	}
	return s
}

// recipe is that of one candidate: its batch is a single shard, with no more classes than there are.
func (s *search) recipe(mixed bool, train *dataset.Split) (*recipe.Recipe, error) {
	r := s.cfg.Recipe
	set := []string{"model.search=none", "workers=1", "batch.shards=1", "batch.micro=0", "batch.gradient_cache=off"}
	if mixed && r.Mix.Level == "none" {
		set = append(set, "mix.level=embed")
	}
	if train != nil {
		set = append(set, fmt.Sprint("train.steps=", s.Stops[len(s.Stops)-1]), fmt.Sprint("batch.classes=", min(r.Batch.Classes, len(train.Classes))))
		if len(train.Classes) < r.Batch.Classes {
			set = append(set, "batch.super_classes=0")
		}
	}
	return recipe.Parse(r.Name, r.Canonical(), set)
}

// train implements headsearch.Search.Train with the steps of any run, on a ring of its own.
func (s *search) train(ctx context.Context, x []float32, images []int, mixed bool, steps int64, stop func([]float32) error) (err error) {
	split := s.Plan.Pool.Select(images)
	cfg := &Config{Engine: s.cfg.Engine, Threads: 1}
	if cfg.Recipe, err = s.recipe(mixed, split); err != nil {
		return err
	}
	batches, err := cfg.Recipe.NewSampler(split)
	if err != nil {
		return err
	}
	c, err := stepConfig(cfg, split, batches)
	if err != nil {
		return err
	}
	alone := allreduce.DefaultConfig()
	alone.Run, alone.Generation, alone.World = s.cfg.Run, 1, 1
	ring, err := allreduce.New(alone, nil)
	if err != nil {
		return err
	}
	trainer, err := step.New(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trainer.Close()) }()
	l := loader.Start(ctx, &loader.Source{Sampler: batches, Features: x, Width: s.Dim}, 0, c.Rows, c.Rows, 0, run.Step(steps))
	defer l.Close()
	place := step.NewPlace(ring, 0, []run.Shards{{Count: 1}}, c.Rows)
	err = trainer.Initialize()
	for done := int64(1); done <= steps && err == nil; done++ {
		if err = trainOnce(ctx, trainer, place, l); err == nil && slices.Contains(s.Stops, done) {
			err = trainer.Averaged(run.Step(done), func() error {
				now, err := trainer.State()
				if err != nil {
					return err
				}
				return stop(now.Params)
			})
		}
	}
	return err
}

func trainOnce(ctx context.Context, trainer *step.Trainer, place *step.Place, l *loader.Loader) error {
	b, recycle, err := l.Next(ctx)
	if err != nil {
		return err
	}
	defer recycle()
	_, err = trainer.Step(ctx, place, b)
	return err
}

// findHead gives every worker the result of the search.
func (t *trainer) findHead(ctx context.Context, g *generation) error {
	s := t.search
	has, err := g.whoHas(ctx, s.result != nil)
	if err != nil || !slices.Contains(has, false) {
		return err
	}
	threads := t.cfg.Threads
	if name := t.cfg.Engine.Name(); name == "xla" || name == "cuda" { // one replica at a time has the device
		threads = 1
	}
	s.Share = func(ctx context.Context, name string, n, width int, job func(context.Context, int, []float32) error) ([]float32, error) {
		all, parts := make([]float32, n*width), g.deal(n)
		own := parts[g.Rank]
		done := phase.Begin(phase.With(ctx, t.showPhases()), "jobs for choosing the head ("+name+")", own.Len())
		err := parallel.Each(ctx, threads, own.Len(), func(i int) error {
			defer done(1)
			return job(counted{ctx, &t.progress.done}, own.Lo+i, all[(own.Lo+i)*width:][:width])
		})
		if err != nil {
			return nil, err
		}
		return all, g.ring.AllGather(ctx, 0, name, all, lengths(parts, width))
	}
	result, err := s.Run(ctx)
	if err != nil {
		return fmt.Errorf("model.search: %w", err)
	}
	s.result = result
	return nil
}

// takeHead is the one step of a search.
func (t *trainer) takeHead(ctx context.Context, g *generation) error {
	now, err := t.steps.State()
	if err != nil {
		return err
	}
	copy(now.Params, t.search.result.Final.Residual(t.search.Dim))
	t.steps.Written()
	return t.afterStep(ctx, g, step.Outcome{})
}

// embedTest returns the embeddings of the test images after a step: those of the head that was fitted without them.
func (s *search) embedTest(ctx context.Context, at run.Step) (retrieval.Rows, error) {
	if at == 0 {
		return s.Embed(ctx, nil, s.Plan.Test)
	}
	return s.Embed(ctx, s.result.Tested, s.Plan.Test)
}

// tensors are what a checkpoint of a step has beside the network.
func (s *search) tensors(at run.Step) []checkpoint.Tensor {
	if s == nil || s.result == nil || s.Plan.Given || at == 0 {
		return nil
	}
	return []checkpoint.Tensor{{Name: trained.HeadBeforeRefit, Shape: []int{s.Dim + 1, s.Dim}, Data: s.result.Tested.Residual(s.Dim)}}
}

// trainingSplit returns the images that batches are drawn from and, for model.search, how the set is divided.
func trainingSplit(cfg *Config) (*dataset.Split, *protocol.Plan, error) {
	if !cfg.Recipe.Searches() {
		return cfg.Data.Train, nil, nil
	}
	plan, err := protocol.New(cfg.Data, cfg.Recipe)
	if err != nil {
		return nil, nil, err
	}
	return trainset.Trained(cfg.Data, plan, cfg.Recipe), plan, nil
}
