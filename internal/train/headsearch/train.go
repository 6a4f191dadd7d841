package headsearch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// Trainer trains the candidates of a search as its recipe says.
type Trainer struct {
	Search *Search
	Recipe *recipe.Recipe
	Run    run.ID
	// Configure returns the configuration of a recipe's steps, for one thread.
	Configure func(*recipe.Recipe, *dataset.Split, *sampler.Sampler) (step.Config, error)
}

// Attach makes the search use the trainer. If the recipe has no mixup but its loss can mix, heads are tried with and without Metrix.
func (t *Trainer) Attach() {
	s := t.Search
	s.Train = t.train
	recipeMixes := t.Recipe.Mix.Level != "none"
	s.Mixing = []bool{recipeMixes}
	_, err := t.recipe(true, nil) // The recipe with mixup is refused if its loss cannot mix.
	canMix := err == nil
	if canMix && !recipeMixes {
		s.Mixing = append(s.Mixing, true)
	}
}

// recipe returns the recipe of one candidate. Its batch is a single shard, with no more classes than train has. mixed turns Metrix on.
// train is nil in a call that only asks whether the recipe is valid.
func (t *Trainer) recipe(mixed bool, train *dataset.Split) (*recipe.Recipe, error) {
	r := t.Recipe
	set := []string{
		"model.search=none", "model.inner_blocks=no",
		"workers=1", "batch.shards=1", "batch.micro=0", "batch.gradient_cache=off",
		fmt.Sprint("model.dim=", t.Search.Dim),
	}
	if mixed && r.Mix.Level == "none" {
		set = append(set, "mix.level=embed")
	}
	if train != nil {
		// The recipe's length is the last stop, even for a head that is trained for fewer steps.
		lastStop := t.Search.Stops[len(t.Search.Stops)-1]
		classes := min(r.Batch.Classes, len(train.Classes))
		set = append(set, fmt.Sprint("train.steps=", lastStop), fmt.Sprint("batch.classes=", classes))
		if len(train.Classes) < r.Batch.Classes {
			set = append(set, "batch.super_classes=0")
		}
	}
	return recipe.Parse(r.Name, r.Canonical(), set)
}

// train implements Search.Train with the ordinary steps of package step, on a ring of one worker. It trains a head on x, the
// features of the given images of the pool. After each step that Search.Stops lists, it passes the head's parameters to atStop, and goes on.
func (t *Trainer) train(ctx context.Context, x []float32, images []int, mixed bool, steps int64, atStop func([]float32) error) (err error) {
	split := t.Search.Plan.Pool.Select(images)
	r, err := t.recipe(mixed, split)
	if err != nil {
		return err
	}
	batches, err := r.NewSampler(split)
	if err != nil {
		return err
	}
	c, err := t.Configure(r, split, batches)
	if err != nil {
		return err
	}
	alone := allreduce.DefaultConfig()
	alone.Run, alone.Generation, alone.World = t.Run, 1, 1
	ring, err := allreduce.New(alone, nil)
	if err != nil {
		return err
	}
	trainer, err := step.New(c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trainer.Close()) }()
	// The only worker has the only shard, so it loads all rows [0, c.Rows) of every batch from step 0 on.
	const firstRow, firstStep, rank = 0, 0, 0
	shardRows := c.Rows
	source := &loader.Source{Sampler: batches, Features: x, Width: t.Search.Dim}
	l := loader.Start(ctx, source, firstRow, c.Rows, shardRows, firstStep, run.Step(steps))
	defer l.Close()
	place := step.NewPlace(ring, rank, []run.Shards{{Count: 1}}, shardRows)
	if err := trainer.Initialize(); err != nil {
		return err
	}
	for done := int64(1); done <= steps; done++ {
		// The loader runs ahead with a placeholder if the sampler cannot draw a batch. The error is due at that batch's step.
		if err := batches.Check(run.Step(done - 1)); err != nil {
			return err
		}
		if err := trainOnce(ctx, trainer, place, l); err != nil {
			return err
		}
		if slices.Contains(t.Search.Stops, done) {
			if err := withCandidate(trainer, run.Step(done), atStop); err != nil {
				return err
			}
		}
	}
	return nil
}

// withCandidate calls use with the head's parameters after a step. These are the moving average of the weights, if the recipe keeps one.
func withCandidate(trainer *step.Trainer, at run.Step, use func(params []float32) error) error {
	return trainer.Averaged(at, func() error {
		now, err := trainer.State()
		if err != nil {
			return err
		}
		return use(now.Params)
	})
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
