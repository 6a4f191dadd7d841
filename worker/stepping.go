package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/internal/training/loader"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/step"
	"github.com/metrixml/metrix/weights"
)

// stepping is the method of training steps.
type stepping struct {
	*trainer
	testSplit *dataset.Split // once it is needed
	sampled   *dataset.Split // see trainingSample
}

func (s *stepping) begin(ctx context.Context, g *generation) (advance func() error, end func(), err error) {
	lo, hi := g.Rows()
	l := loader.Start(ctx, s.source, lo, hi, (hi-lo)/g.Own.Count, s.step, s.times.total)
	return func() error { return s.trainStep(ctx, g, l) }, func() { l.Close() }, nil
}

func (s *stepping) trainStep(ctx context.Context, g *generation, l *loader.Loader) error {
	var out step.Outcome
	update := func() (err error) {
		out, err = s.update(ctx, g, l)
		return err
	}
	err := s.withFinalWhitening(ctx, g, func() error { return s.withWhitenedHead(ctx, g, update) })
	if err != nil {
		return err
	}
	return s.afterStep(ctx, g, out)
}

// update trains on the next batch.
func (s *stepping) update(ctx context.Context, g *generation, l *loader.Loader) (out step.Outcome, err error) {
	s.phases.start()
	b, recycle, err := l.Next(ctx)
	if err != nil {
		return out, err
	}
	s.phases.done("load")
	err = s.instruments.span(ctx, "step", g, s.cfg.Run, s.step, func(ctx context.Context) (err error) {
		s.phases.trace = ctx
		out, err = s.steps.Step(ctx, g.Place, b)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("step %d: %w", s.step, err)
	}
	recycle()
	return out, nil
}

func (s *stepping) embed(ctx context.Context, g *generation) (embedded, error) {
	data := s.cfg.Data
	test := embedded{split: data.Test, known: evaluate.Known(data.Train, data.Test)}
	err := s.withInitialProjection(ctx, g, func() (err error) {
		test.rows, err = s.embedSplit(ctx, g, data.Test, "test embeddings")
		return err
	})
	return test, err
}

func (s *stepping) calibrate(ctx context.Context, g *generation, e *Evaluation, of embedded) (err error) {
	if s.step == 0 && (s.inherits() || s.earlierHead && !compat.Of(s.cfg.Recipe).StrictSelection) && s.continuesParent() {
		kept, err := s.defendParent(ctx, e)
		if kept || err != nil {
			return err
		}
	}
	if e.Sizes, err = s.scoreSizes(ctx, g, of); err != nil {
		return err
	}
	if !s.cfg.Data.HeldOut {
		return nil
	}
	searches := evaluate.Searches{Rule: s.cfg.Recipe.Eval.Prediction}
	queries, gallery := evaluate.Queries(of.split, of.rows)
	err = searches.Add(ctx, queries, gallery, of.known, s.cfg.Threads)
	e.Threshold, e.NoThreshold = searches.Calibrate(len(s.classes.Classes))
	e.TradeOff = searches.TradeOff()
	return err
}

// inherits reports whether the run goes on from another one's model, with that run's split.
func (s *stepping) inherits() bool { return s.plan != nil && s.plan.Inherited }

// continuesParent reports whether the run begins with the embeddings of an earlier run. Only then may step 0 stand for that run.
func (s *stepping) continuesParent() bool {
	r := s.cfg.Recipe
	parent, _ := trained.FindParent(r.Model.Pretrained) // loading it says what is wrong
	if compat.Of(r).AnyParentIsKept && !headsearch.IsShort(r) {
		return parent != nil || s.inherits()
	}
	return parent != nil && len(trained.Compare(r, parent.Recipe).Embedding) == 0
}

// defendParent makes the model that the earlier run has delivered the one that step 0 stands for. A later step replaces it only if it
// leads by a standard error. The model keeps its threshold, unless that is for another prediction rule.
func (s *stepping) defendParent(ctx context.Context, e *Evaluation) (keepsThreshold bool, err error) {
	now, err := s.steps.State()
	if err != nil {
		return false, err
	}
	whole := s.whole(now)
	params, buffers := slices.Clone(whole.Params), slices.Clone(whole.Buffers)
	parent, err := trained.BeginRun(s.cfg.Recipe, s.cfg.Recipe.Model, whole.Network, params, buffers, "")
	if err != nil {
		return false, err
	}
	e.Margin = rundir.ScoresOf(e.Compared()).Margin()
	if compat.Of(s.cfg.Recipe).SelectsByRecall {
		e.Margin = e.Compared().Metrics.StandardError()
	}
	s.standIn = &snapshot{manifest: parent.Manifest, tensors: append(weights.Tensors(whole.Network, params, buffers), parent.Heads...), record: parent.Record, copied: true}
	delivered, err := trained.Open(ctx, s.cfg.Recipe.Model.Pretrained, nil) // with a threshold that was stored after training
	if err != nil || delivered.Recipe.Eval.Prediction != s.cfg.Recipe.Eval.Prediction {
		return false, err
	}
	e.Threshold = trained.ThresholdOf(delivered.Manifest)
	if e.Threshold == nil {
		e.NoThreshold = "the model of the earlier run, which is kept, has none"
	}
	return true, nil
}

// test takes the scores of the best evaluation where that was of the test split, and has nothing to add for new classes.
func (s *stepping) test(ctx context.Context, g *generation) (*evaluate.Findings, error) {
	f := &evaluate.Findings{Validated: s.cfg.Data.HeldOut}
	if !f.Validated && s.plan.Test.Known == 0 {
		return f, nil
	}
	if s.testSplit == nil {
		s.testSplit = s.plan.Split(s.plan.Test)
	}
	if err := s.trunk.prepare(ctx, g, s.testSplit, false); err != nil {
		return nil, err
	}
	test := embedded{split: s.testSplit, known: s.plan.Test.Known}
	err := s.withBest(ctx, g, &f.Untested, func() (err error) {
		test.rows, err = s.embedSplit(ctx, g, test.split, "embeddings of the test")
		return err
	})
	if err != nil || f.Untested != nil {
		return f, err
	}
	if f.Validated && s.cfg.Recipe.Model.Pretrained != "" && s.best.BestAt > 0 {
		if f.Initial, err = s.testInitial(ctx, g, test); err != nil {
			return nil, err
		}
	}
	return f, s.look(ctx, g, f, test)
}

// withBest calls do while all workers have the weights of the best model, and then gives them back their own. If none of them can
// load it, it says why in missing.
func (s *stepping) withBest(ctx context.Context, g *generation, missing *error, do func() error) error {
	if s.best.Best < 0 || s.best.BestAt == s.step {
		return s.steps.Averaged(s.step, do)
	}
	now, err := s.steps.State()
	if err != nil {
		return err
	}
	whole := s.whole(now)
	params, buffers := slices.Clone(whole.Params), slices.Clone(whole.Buffers)
	why := errors.New("rank 0 could not load it")
	if g.Rank == 0 || s.cfg.Kept == nil { // any of them may have been rank 0, with a folder of its own
		why = s.loadBest(whole.Network, params, buffers)
	}
	has, err := g.whoHas(ctx, why == nil)
	if err == nil && !slices.Contains(has, true) {
		*missing = why
		return nil
	}
	for _, block := range [][]float32{params, buffers} {
		if err == nil {
			err = g.ring.Broadcast(ctx, s.step, "the best model", has, block)
		}
	}
	if err != nil {
		return err
	}
	exchange := func() {
		for _, pair := range [][2][]float32{{whole.Params, params}, {whole.Buffers, buffers}} {
			for i := range pair[0] {
				pair[0][i], pair[1][i] = pair[1][i], pair[0][i]
			}
		}
		s.written(now)
	}
	exchange()
	defer exchange()
	return do()
}

// loadBest loads the best model as it is tested: that of the earlier run, if it is kept, from before its refit.
func (s *stepping) loadBest(n *model.Network, params, buffers []float32) error {
	if s.inherits() && s.best.BestAt == 0 && s.continuesParent() {
		m, _ := split.Start(s.cfg.Recipe, s.plan, true)
		_, err := trained.BeginRun(s.cfg.Recipe, m, n, params, buffers, split.HeadBeforeRefit)
		return err
	}
	path, err := s.cfg.folder.FindBest(int64(s.best.BestAt))
	if err != nil {
		return err
	}
	if s.best.BestAt == 0 { // which may be the model of an earlier run, with its heads
		_, err = trained.Begin(recipe.Model{Pretrained: path}, n, params, buffers, split.HeadBeforeRefit)
		return err
	}
	return trained.LoadNetwork(path, n, params, buffers)
}

func (s *stepping) heads() []checkpoint.Tensor { return nil }

func (s *stepping) fitted(sums []uint64) []uint64 { return sums[:len(s.cfg.Data.Train.Images)] }

func (s *stepping) used(images []int, steps run.Step) []int {
	seen := make([]bool, len(s.cfg.Data.Train.Images))
	whitens, _ := s.cfg.Recipe.Whitening()
	if whitens || headsearch.IsShort(s.cfg.Recipe) {
		for _, i := range headsearch.WhiteningSample(s.classes.ByClass()) {
			seen[i] = true
		}
	}
	for step := range steps {
		for _, it := range s.sampler.Batch(step) {
			seen[it.Image] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool { return i < len(seen) && !seen[i] })
}
