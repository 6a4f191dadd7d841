package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
	"github.com/metrixml/metrix/step"
)

// searching is the method of model.search. The files of a run call the pretrained model step 0, and the chosen head step 1. The result
// follows from the features and the seed, so whoever lacks it after a crash or a join finds it again.
type searching struct {
	*trainer
	search  headsearch.Search
	related evaluate.Related
	found   *headsearch.Result
}

func newSearching(t *trainer) *searching {
	r := t.cfg.Recipe
	s := &searching{trainer: t, search: headsearch.Search{
		Plan: t.plan, Dim: headsearch.FullSize(r).Model.Dim, Size: t.network.Dim, Refits: split.HasStage(split.RefitStage, r, t.plan), Strict: compat.Of(r).StrictSelection,
	}}
	times := t.times
	times.total = run.Step(t.schedule.Total(int(times.epoch)))
	for at := run.Step(1); at <= times.total && r.Model.Search != "whitening"; at++ {
		if times.evaluates(at) {
			s.search.Stops = append(s.search.Stops, int64(at))
		}
	}
	configure := func(r *recipe.Recipe, train *dataset.Split, batches *sampler.Sampler) (step.Config, error) {
		return stepConfig(&Config{Recipe: r, Engine: t.cfg.Engine, Threads: 1}, train, batches)
	}
	(&headsearch.Trainer{Search: &s.search, Recipe: r, Run: t.cfg.Run, Configure: configure}).Attach()
	return s
}

// begin gives every worker the result of the search.
func (s *searching) begin(ctx context.Context, g *generation) (advance func() error, end func(), err error) {
	advance, end = func() error { return s.takeHead(ctx, g) }, func() {}
	has, err := g.whoHas(ctx, s.found != nil)
	if err != nil || !slices.Contains(has, false) {
		return advance, end, err
	}
	s.search.Features, s.search.Share = s.trunk.images[s.trunk.pool].rows, s.share(g)
	if s.related, err = s.search.Settle(ctx, s.cfg.Threads); err != nil {
		return nil, nil, fmt.Errorf("model.search: %w", err)
	}
	s.plan = s.search.Plan
	s.search.Prediction = s.cfg.Recipe.Eval.Prediction
	found, err := s.search.Run(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("model.search: %w", err)
	}
	s.found = found
	return advance, end, nil
}

// share implements headsearch.Search.Share with the workers of a generation.
func (s *searching) share(g *generation) func(context.Context, string, int, int, func(context.Context, int, []float32) error) ([]float32, error) {
	threads := s.cfg.Threads
	if name := s.cfg.Engine.Name(); name == "xla" || name == "cuda" { // one replica at a time has the device
		threads = 1
	}
	return func(ctx context.Context, name string, n, width int, fit func(context.Context, int, []float32) error) ([]float32, error) {
		all, parts := make([]float32, n*width), g.deal(n)
		own := parts[g.Rank]
		done := phase.Begin(phase.With(ctx, s.showPhases()), "fits for choosing the head ("+name+")", own.Len())
		err := parallel.Each(ctx, threads, own.Len(), func(i int) error {
			defer done(1)
			return fit(counted{ctx, &s.progress.done}, own.Lo+i, all[(own.Lo+i)*width:][:width])
		})
		if err != nil {
			return nil, err
		}
		return all, g.ring.AllGather(ctx, 0, name, all, lengths(parts, width))
	}
}

func (s *searching) takeHead(ctx context.Context, g *generation) error {
	now, err := s.steps.State()
	if err != nil {
		return err
	}
	copy(now.Params, s.found.Final.Parameters(s.search.Size, s.search.Dim))
	s.steps.Written()
	return s.afterStep(ctx, g, step.Outcome{})
}

// embed takes the test images, with the head that was fitted without them.
func (s *searching) embed(ctx context.Context, _ *generation) (embedded, error) {
	var head headsearch.Head
	if s.step > 0 {
		head = s.found.Tested
	}
	rows, err := s.search.Embed(ctx, head, s.plan.Test)
	if err == nil && s.step > 0 && s.search.Size < s.search.Dim {
		rows = headsearch.Truncated(rows, s.search.Size)
	}
	return embedded{s.plan.Split(s.plan.Test), rows, s.plan.Test.Known}, err
}

func (s *searching) calibrate(_ context.Context, _ *generation, e *Evaluation, _ embedded) error {
	if s.step > 0 {
		e.Candidates, e.Threshold, e.NoThreshold, e.TradeOff = s.found.Candidates, s.found.Threshold, s.found.NoThreshold, s.found.TradeOff
		e.Sizes = s.found.Sizes
	}
	return nil
}

func (s *searching) test(ctx context.Context, g *generation) (*evaluate.Findings, error) {
	f := &evaluate.Findings{Searches: s.found.Strangers}
	test, err := s.embed(ctx, g)
	if err == nil {
		err = s.look(ctx, g, f, test)
	}
	f.Related = s.related // of all images, and of features that no head has changed
	return f, err
}

func (s *searching) heads() (all []checkpoint.Tensor) {
	add := func(name string, h headsearch.Head) {
		all = append(all, checkpoint.Tensor{Name: name, Shape: []int{s.search.Dim + 1, s.search.Size}, Data: h.Parameters(s.search.Size, s.search.Dim)})
	}
	if s.found == nil || s.step == 0 {
		return nil
	}
	if s.search.Refits {
		add(split.HeadBeforeRefit, s.found.Tested)
	}
	if s.found.Validated != nil {
		add(split.HeadBeforeValidation, s.found.Validated)
	}
	return all
}

func (s *searching) fitted(sums []uint64) (own []uint64) {
	if s.search.Refits {
		return sums
	}
	for _, i := range s.plan.Test.Train {
		own = append(own, sums[i])
	}
	return own
}

func (*searching) used(images []int, _ run.Step) []int { return images }
