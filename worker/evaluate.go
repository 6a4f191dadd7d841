package worker

import (
	"context"
	"slices"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/retrieval"
)

// The training method embeds the images of an evaluation, and this file scores them. The method calls those images its test split,
// whether they are for validation, for testing or for training: t.training.Evaluated says which, and becomes Evaluation.Images.
// "Queries" of package scoring are the stored scores of each query, and t.group(g) is the generation as the method sees it.

// evaluate runs an evaluation during training. Each worker embeds and scores a contiguous part: no image is padded
// or counted twice, and what is averaged at the end is the same list of per-query results on every
// rank, whatever the number of workers. Rank 0 also returns the neighbours of a few queries, which people are shown.
func (t *trainer) evaluate(ctx context.Context, g *generation) (e *scoring.Evaluation, queries *scoring.Queries, neighbours *history.Neighbours, err error) {
	begin := time.Now()
	ctx = phase.With(ctx, t.showPhases())
	e, err = t.method.Evaluate(ctx, t.group(g), func(test method.Embedded) (*scoring.Evaluation, error) {
		scores, results, err := t.scoreSplit(ctx, g, test.Split, test.Rows, test.Known)
		if err != nil {
			return nil, err
		}
		scores.Images, scores.Prediction = t.training.Evaluated, t.cfg.Recipe.Eval.Prediction
		if g.Rank == 0 {
			neighbours = t.drawNeighbourSheet(ctx, test.Split, test.Rows, results)
		}
		queries = rundir.NewQueries(t.step, test.Split, test.Rows, results)
		// isAnalysed picks the evaluation whose embeddings rank 0 keeps for the report's error analysis.
		if g.Rank == 0 && scores.Images != scoring.OnTraining && t.isAnalysed(scores) {
			t.keepScored(t.step, scores.Images, test, results)
		}
		return scores, nil
	})
	if err != nil {
		return nil, nil, nil, err
	}
	e.Seconds = time.Since(begin).Round(time.Millisecond).Seconds()
	return e, queries, neighbours, nil
}

// addEvaluatedQueries adds the per-query scores of an evaluation. The next evaluation replaces them, unless they are the test scores
// of the initial or the best model, which are kept for paired comparisons.
func (s *state) addEvaluatedQueries(q *scoring.Queries, e *scoring.Evaluation, best bool) error {
	err := s.addQueries(rundir.EvaluatedQueries, q)
	switch {
	case err != nil || e.Images != scoring.OnTest:
		return err
	case e.Step == 0:
		return s.addQueries(rundir.InitialQueries, q)
	case best:
		return s.addQueries(rundir.TestedQueries, q)
	}
	return nil
}

// examineTest is the test stage: it scores the best model's embeddings of the test images with all workers, and fills f. Rank 0, which
// writes the result, also derives the other findings from the embeddings (Findings.Look).
func (t *trainer) examineTest(ctx context.Context, g *generation, f *evaluate.Findings, test method.Embedded) error {
	queries, gallery := evaluate.Queries(test.Split, test.Rows)
	results, err := t.training.Score(ctx, t.group(g), queries, gallery, test.Split.HasCameras())
	if err != nil {
		return err
	}
	f.Scores = scoring.NewEvaluation(t.best.BestAt, results, queries, test.Known, t.cfg.Recipe.Eval.Recall)
	f.Scores.Datasets = scoring.ByDataset(results, queries, test.Split.Dataset, t.cfg.Recipe.Eval.Recall)
	if g.Rank != 0 {
		return nil
	}
	tested := rundir.NewQueries(t.best.BestAt, test.Split, test.Rows, results)
	if t.training.Evaluated == scoring.OnTest && !t.training.EvaluatesPlan {
		// The run's evaluations were of these images too, but took them from Data.Test, whose paths may begin at another folder.
		// Alias is the digest of the images with those paths, so that both sets of scores are recognised as of the same images.
		tested.Alias = rundir.SearchDigest(t.cfg.Data.Test)
	}
	err = t.addQueries(rundir.TestedQueries, tested)
	if err == nil && f.InitialResults != nil {
		err = t.addQueries(rundir.InitialQueries, rundir.NewQueries(0, test.Split, test.Rows, f.InitialResults))
	}
	if err != nil {
		return err
	}
	t.keepScored(t.best.BestAt, scoring.OnTest, test, results)
	f.Searches.Rule = t.cfg.Recipe.Eval.Prediction
	return f.Look(ctx, t.training.Plan, test.Rows, t.cfg.Threads)
}

// scoreSplit scores the run's sample of the queries, and all queries if there is no sample or this is the run's last evaluation.
// There is a result for every query; if only the sample was scored, the other results are not valid.
// known is the number of leading queries of trained classes.
func (t *trainer) scoreSplit(ctx context.Context, g *generation, split *dataset.Split, rows retrieval.Rows, known int) (*scoring.Evaluation, []retrieval.Result, error) {
	queries, gallery := evaluate.Queries(split, rows)
	r, queryCount := t.cfg.Recipe, queries.Len()
	var sampleScores *scoring.Evaluation
	if n := r.Eval.SampledQueries(queryCount); n < queryCount {
		chosen := evaluate.SampleQueries(r.Seed, queryCount, n)
		sample := queries.Select(chosen)
		sampleResults, err := t.training.Score(ctx, t.group(g), sample, gallery, split.HasCameras())
		if err != nil {
			return nil, nil, err
		}
		// chosen is in ascending order, so the queries of known classes still come first.
		knownChosen, _ := slices.BinarySearch(chosen, int32(known))
		sampleScores = scoring.NewEvaluation(t.step, sampleResults, sample, knownChosen, r.Eval.Recall)
		sampleScores.Metrics.SampledFrom = queryCount
		sampleScores.Images = t.training.Evaluated
		if !t.endsWith(sampleScores) {
			results := make([]retrieval.Result, queryCount)
			for i, query := range chosen {
				results[query] = sampleResults[i]
			}
			return sampleScores, results, nil
		}
	}
	results, err := t.training.Score(ctx, t.group(g), queries, gallery, split.HasCameras())
	e := scoring.NewEvaluation(t.step, results, queries, known, r.Eval.Recall)
	e.Datasets = scoring.ByDataset(results, queries, split.Dataset, r.Eval.Recall)
	e.Sample = sampleScores
	return e, results, err
}

// endsWith reports whether an evaluation is the run's last: it follows the last step, or it triggers early stopping.
func (t *trainer) endsWith(e *scoring.Evaluation) bool {
	// The evaluation is offered to a copy of the state, which leaves the real selection of the best model unchanged.
	after := t.state
	after.best.Offer(t.cfg.Recipe, e)
	after.evaluated = true
	return t.times.over(&after)
}
