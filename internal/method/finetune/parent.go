package finetune

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/method"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/weights"
)

// keepParent lets step 0 stand for the run that this one continues, if it does.
func (f *fineTuning) keepParent(ctx context.Context, g *method.Group, e *scoring.Evaluation, _ method.Embedded) (final bool, err error) {
	sameImages := f.inherits() || f.FromEarlierHead && !compat.Of(f.Recipe).StrictSelection
	if g.Step > 0 || !sameImages || !f.continuesParent() {
		return false, nil
	}
	return f.defendParent(ctx, e)
}

// inherits reports whether the run goes on from another one's model, with that run's split.
func (f *fineTuning) inherits() bool { return f.Plan != nil && f.Plan.Inherited }

// continuesParent reports whether the run begins with the embeddings of an earlier run. Only then may step 0 stand for that run.
func (f *fineTuning) continuesParent() bool {
	r := f.Recipe
	parent, _ := trained.FindParent(r.Model.Pretrained) // loading it says what is wrong
	if compat.Of(r).AnyParentIsKept && !headsearch.IsShort(r) {
		return parent != nil || f.inherits()
	}
	return parent != nil && len(trained.Compare(r, parent.Recipe).Embedding) == 0
}

// defendParent makes the model that the earlier run has delivered the one that step 0 stands for. A later step replaces it only if it
// leads by a standard error. The model keeps its threshold, unless that is for another prediction rule.
func (f *fineTuning) defendParent(ctx context.Context, e *scoring.Evaluation) (keepsThreshold bool, err error) {
	now, err := f.Steps.State()
	if err != nil {
		return false, err
	}
	whole := f.Whole(now)
	params, buffers := slices.Clone(whole.Params), slices.Clone(whole.Buffers)
	parent, err := trained.BeginRun(f.Recipe, f.Recipe.Model, whole.Network, params, buffers, "")
	if err != nil {
		return false, err
	}
	e.Margin = scoring.ScoresOf(e.Compared()).Margin()
	if compat.Of(f.Recipe).SelectsByRecall {
		e.Margin = e.Compared().Metrics.StandardError()
	}
	f.Checkpoints.ReplaceInitial(parent.From.Manifest, append(weights.Tensors(whole.Network, params, buffers), parent.Heads...), parent.From.Record)
	delivered, err := trained.Open(ctx, f.Recipe.Model.Pretrained, nil) // with a threshold that was stored after training
	if err != nil || delivered.Recipe.Eval.Prediction != f.Recipe.Eval.Prediction {
		return false, err
	}
	e.Threshold = trained.ThresholdOf(delivered.Manifest)
	if e.Threshold == nil {
		e.NoThreshold = "the model of the earlier run, which is kept, has none"
	}
	return true, nil
}
