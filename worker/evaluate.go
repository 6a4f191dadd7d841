package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/retrieval"
)

// dealImages is the images of n that each rank embeds: whole blocks, so that an image is embedded in the same
// company, and to the same bits, whoever does it.
func (g *generation) dealImages(n int) []engine.Part {
	const block = evaluate.BlockRows
	parts := g.deal((n + block - 1) / block)
	for r, p := range parts {
		parts[r] = engine.Part{Lo: min(p.Lo*block, n), Hi: min(p.Hi*block, n)}
	}
	return parts
}

// evaluate embeds the test split and scores it, each worker a contiguous part: no image is padded
// or counted twice, and what is averaged at the end is the same list of per-query results on every
// rank, whatever the number of workers. Rank 0 also returns the neighbours of sample queries.
func (t *trainer) evaluate(ctx context.Context, g *generation) (e *Evaluation, sample *history.Neighbours, err error) {
	begin := time.Now()
	ctx = phase.With(ctx, t.showPhases())
	test, err := t.method.embed(ctx, g)
	if err != nil {
		return nil, nil, err
	}
	e, results, err := t.scoreSplit(ctx, g, test.split, test.rows, test.known)
	if err != nil {
		return nil, nil, err
	}
	e.Images, e.Prediction = t.evaluatedImages(), t.cfg.Recipe.Eval.Prediction
	if g.Rank == 0 {
		sample = t.sample(ctx, test.split, test.rows, results)
		t.out.keepQueries(rundir.EvaluatedQueries, rundir.NewQueries(t.step, test.split, test.rows, results))
	}
	if err := t.method.calibrate(ctx, g, e, test); err != nil {
		return nil, nil, fmt.Errorf("evaluation: %w", err)
	}
	unfitted := t.step == 0 && headsearch.IsShort(t.cfg.Recipe)
	if t.cfg.Recipe.Eval.Geometry == "yes" && !unfitted {
		train, err := t.embedSplit(ctx, g, labelledImages(t.cfg.Data.Train), "training embeddings")
		if err != nil {
			return nil, nil, err
		}
		if e.Geometry, err = evaluate.Geometry(ctx, test.rows, train, t.cfg.Recipe, t.cfg.Threads); err != nil {
			return nil, nil, fmt.Errorf("evaluation: %w", err)
		}
	}
	e.Seconds = time.Since(begin).Round(time.Millisecond).Seconds()
	return e, sample, nil
}

// labelledImages returns a training split without the images that have no label.
func labelledImages(train *dataset.Split) *dataset.Split {
	labelled := slices.Concat(train.ByClass()...)
	if len(labelled) == len(train.Images) {
		return train
	}
	slices.Sort(labelled)
	return train.Select(labelled)
}

// look scores the test images with all workers. Rank 0, which writes the result, adds what else their embeddings show.
func (t *trainer) look(ctx context.Context, g *generation, f *evaluate.Findings, test embedded) error {
	queries, gallery := evaluate.Queries(test.split, test.rows)
	results, err := t.score(ctx, g, queries, gallery, test.split.HasCameras())
	if err != nil {
		return err
	}
	if f.Scores = rundir.NewEvaluation(t.best.BestAt, results, queries, test.known, t.cfg.Recipe.Eval.Recall); g.Rank != 0 {
		return nil
	}
	t.out.keepQueries(rundir.TestedQueries, rundir.NewQueries(t.best.BestAt, test.split, test.rows, results))
	f.Searches.Rule = t.cfg.Recipe.Eval.Prediction
	return f.Look(ctx, t.plan, test.rows, t.cfg.Threads)
}

// embedSplit embeds a split with all workers and gathers the rows.
func (t *trainer) embedSplit(ctx context.Context, g *generation, split *dataset.Split, phase string) (retrieval.Rows, error) {
	return t.embedWith(ctx, g, t.steps.Replica(), t.network, split, phase)
}

// embedWith is embedSplit with any network.
func (t *trainer) embedWith(ctx context.Context, g *generation, replica engine.Replica, network *model.Network, split *dataset.Split, phase string) (retrieval.Rows, error) {
	n, dim := len(split.Images), network.Dim
	rows := evaluate.RowsOf(split, dim)
	parts := g.dealImages(n)
	lo, hi := parts[g.Rank].Lo, parts[g.Rank].Hi
	e := evaluate.Embedder{Replica: replica, Network: network, Transform: t.source.Transform, Threads: t.cfg.Threads, Pixels: &t.pixels}
	if err := t.trunk.embed(ctx, &e, rows.X[lo*dim:hi*dim], split, lo, hi); err != nil {
		return rows, fmt.Errorf("evaluation: %w", err)
	}
	for i := lo; i < hi; i++ {
		if why := split.Lost(i); why != nil {
			t.log.Warn("a test image is broken and left out of the scores", "error", why)
		}
	}
	return rows, g.ring.AllGather(ctx, t.step, phase, rows.X, lengths(parts, dim))
}

// scoreSplit scores the run's sample of the queries, and all of them if this is its last evaluation. There is a result for
// every query; those that were left out are not valid.
func (t *trainer) scoreSplit(ctx context.Context, g *generation, split *dataset.Split, rows retrieval.Rows, known int) (*Evaluation, []retrieval.Result, error) {
	queries, gallery := evaluate.Queries(split, rows)
	r, all := t.cfg.Recipe, queries.Len()
	var sampled *Evaluation
	if n := r.Eval.SampledQueries(all); n < all {
		chosen := evaluate.SampleQueries(r.Seed, all, n)
		sample := queries.Select(chosen)
		some, err := t.score(ctx, g, sample, gallery, split.HasCameras())
		if err != nil {
			return nil, nil, err
		}
		knownChosen, _ := slices.BinarySearch(chosen, int32(known))
		sampled = rundir.NewEvaluation(t.step, some, sample, knownChosen, r.Eval.Recall)
		if sampled.Metrics.SampledFrom = all; !t.endsWith(sampled) {
			results := make([]retrieval.Result, all)
			for i, query := range chosen {
				results[query] = some[i]
			}
			return sampled, results, nil
		}
	}
	results, err := t.score(ctx, g, queries, gallery, split.HasCameras())
	e := rundir.NewEvaluation(t.step, results, queries, known, r.Eval.Recall)
	e.Sample = sampled
	return e, results, err
}

// endsWith reports whether an evaluation is the last: that of the last step, or the one that exhausts the patience.
func (t *trainer) endsWith(e *Evaluation) bool {
	after := t.state
	after.best.Offer(t.cfg.Recipe, e)
	after.evaluated = true
	return t.times.over(&after)
}

// score ranks this worker's part of the queries against the gallery and gathers everybody's results.
func (t *trainer) score(ctx context.Context, g *generation, queries, gallery retrieval.Rows, mAP bool) ([]retrieval.Result, error) {
	n := queries.Len()
	parts := g.deal(n)
	lo, hi := parts[g.Rank].Lo, parts[g.Rank].Hi
	opt := retrieval.Options{Threads: t.cfg.Threads, MAP: mAP, Progress: phase.Begin(ctx, "queries ranked", hi-lo)}
	mine, err := retrieval.Evaluate(ctx, queries, gallery, lo, hi, opt)
	if err != nil {
		return nil, fmt.Errorf("evaluation: %w", err)
	}
	wire := make([]float32, n*retrieval.EncodedWidth)
	copy(wire[lo*retrieval.EncodedWidth:], retrieval.Encode(mine))
	if err := g.ring.AllGather(ctx, t.step, "evaluation results", wire, lengths(parts, retrieval.EncodedWidth)); err != nil {
		return nil, err
	}
	results := retrieval.Decode(wire)
	if !opt.MAP {
		return results, nil
	}
	full := make([]float32, n)
	for i, r := range mine {
		full[lo+i] = r.FullAP
	}
	err = g.ring.AllGather(ctx, t.step, "average precisions", full, lengths(parts, 1))
	for i := range results {
		results[i].FullAP = full[i]
	}
	return results, err
}
