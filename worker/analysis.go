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

// isAnalysed reports whether an evaluation is the one to analyse so far: that of the best model, or the last if this worker has not scored all
// queries for the best.
func (t *trainer) isAnalysed(e *scoring.Evaluation) bool {
	if e.Metrics.Queries == 0 { // a catalogue without test images
		return false
	}
	best := t.best
	if best.Offer(t.cfg.Recipe, e) && e.Metrics.SampledFrom == 0 {
		return true
	}
	return t.endsWith(e) && (t.scored == nil || t.scored.Step != int64(best.BestAt))
}

// keepScored keeps an evaluation for analyse: one of the run, and then that of the test stage.
func (t *trainer) keepScored(step run.Step, images string, of method.Embedded, results []retrieval.Result) {
	t.scored = &analysis.Scored{Step: int64(step), Images: images, Split: of.Split, Rows: of.Rows, Results: results, Known: of.Known}
	t.scored.Rule = t.cfg.Recipe.Eval.Prediction
	t.scored.Transform = t.cfg.Recipe.Data.Transform()
}

// analyse makes the error analysis for the report due. The run can do without it, so the only error is that of ctx.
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
