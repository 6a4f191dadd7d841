package worker

import (
	"context"

	"github.com/metrixml/metrix/internal/eval/analysis"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// The report's error analysis looks at one evaluation, preferably that of the best model. keepScored holds it in t.scored, in place of
// the one before, until the run ends and analyse is called.

// isAnalysed reports whether an evaluation should be kept for the error analysis. That is an evaluation of all queries that finds a new
// best model. The run's last evaluation is kept as well, unless this worker already holds that of the best model.
func (t *trainer) isAnalysed(e *scoring.Evaluation) bool {
	if e.Metrics.Queries == 0 { // a catalogue without test images
		return false
	}
	selection := t.best // Offer records a new best model, so it gets a copy.
	isNewBest := selection.Offer(t.cfg.Recipe, e)
	hasAllQueries := e.Metrics.SampledFrom == 0
	if isNewBest && hasAllQueries {
		return true
	}
	holdsBest := t.scored != nil && t.scored.Step == int64(selection.BestAt)
	return t.endsWith(e) && !holdsBest
}

// keepScored keeps the embeddings and results of an evaluation for analyse. images says which images were scored, such as
// scoring.OnTest. The test stage calls it last, and so replaces any evaluation from training.
func (t *trainer) keepScored(step run.Step, images string, of method.Embedded, results []retrieval.Result) {
	t.scored = &analysis.Scored{Step: int64(step), Images: images, Split: of.Split, Rows: of.Rows, Results: results, Known: of.Known}
	t.scored.Rule = t.cfg.Recipe.Eval.Prediction
	t.scored.Transform = t.cfg.Recipe.Data.Transform()
}

// analyse computes the error analysis for the report, and queues its files. The run can do without it, so only an error of ctx is returned.
func (t *trainer) analyse(ctx context.Context) error {
	if t.scored == nil {
		return nil
	}
	defer func() {
		if p := recover(); p != nil {
			t.log.Warn("the report will have no error analysis", "panic", p)
		}
	}()
	var files []rundir.File
	found, err := t.scored.Analyse(phase.With(ctx, t.showPhases()), t.cfg.Threads)
	if err == nil && found != nil {
		files, err = rundir.AnalysisFiles(found)
	}
	for _, f := range files {
		t.addFile(f)
	}
	if err != nil && ctx.Err() == nil {
		t.log.Warn("the report will have no error analysis", "error", err)
	}
	return ctx.Err()
}
