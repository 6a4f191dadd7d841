package finetune

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/recipe"
)

// inherits reports whether the run continues from another run's model, with that run's split.
func (f *fineTuning) inherits() bool { return f.Plan != nil && f.Plan.Inherited }

// openParent opens the parent, the earlier run whose model this run begins with. It returns nil if the initial model is a published one,
// or if this run's recipe gives it other embeddings.
func (f *fineTuning) openParent(ctx context.Context) (*trained.Network, error) {
	r := f.Recipe
	parent, err := trained.Open(ctx, r.Model.Pretrained, nil)
	if err != nil {
		return nil, err
	}
	if parent.Published || len(trained.Compare(r, parent.Recipe).Embedding) > 0 {
		return nil, nil
	}
	return parent, nil
}

// keepParent lets step 0 stand for the model that the parent has delivered, if this run continues it. A later step replaces it only
// if it leads by a standard error. The model keeps its threshold, unless that is for another prediction rule.
//
// keepParent is called after each evaluation e. The run may have begun from the parent's model before its refit, and step 0 has
// then scored that one. The delivered model is therefore loaded separately, and replaces the initial model in the checkpoints.
func (f *fineTuning) keepParent(ctx context.Context, g *method.Group, e *scoring.Evaluation, _ method.Embedded) (keepsThreshold bool, err error) {
	// FromEarlierHead says that the run has taken its head from before the parent's refit.
	continuesParent := f.inherits() || f.FromEarlierHead
	if g.Step > 0 || !continuesParent {
		return false, nil
	}
	parent, err := f.openParent(ctx)
	if parent == nil {
		return false, err
	}
	delivered, err := f.loadParent()
	if err != nil {
		return false, err
	}
	f.Checkpoints.ReplaceInitial(delivered)
	e.Margin = scoring.ScoresOf(e.Compared()).Margin() // the lead that a later step needs
	if parent.Recipe.Eval.Prediction != f.Recipe.Eval.Prediction {
		return false, nil
	}
	e.Threshold = trained.ThresholdOf(parent.Manifest)
	if e.Threshold == nil {
		e.NoThreshold = "the model of the earlier run, which is kept, has none"
	}
	return true, nil
}

// loadParent returns the model that the parent has delivered. If that is a refit of all layers, and this run has inherited its
// split, the model from before the refit comes with it. Later runs and evaluations can then keep that split.
func (f *fineTuning) loadParent() (method.ParentModel, error) {
	const asDelivered = ""
	delivered, tensors, err := f.loadCopy(f.Recipe.Model, asDelivered)
	if err != nil {
		return method.ParentModel{}, err
	}
	record := delivered.From.Record
	parentModel := method.ParentModel{Manifest: delivered.From.Manifest, Tensors: append(tensors, delivered.Heads...), Record: record}
	if !f.inherits() || record == nil {
		return parentModel, nil
	}
	// With an inherited split, initialWeights names the parent's checkpoint from before its refit, if there is such a checkpoint.
	initial, err := f.initialWeights()
	if err != nil {
		return method.ParentModel{}, err
	}
	hasCheckpointBeforeRefit := initial.Pretrained != f.Recipe.Model.Pretrained
	if !hasCheckpointBeforeRefit && !record.HasModelBeforeRefit {
		return parentModel, nil
	}
	beforeRefit, tensorsBeforeRefit, err := f.loadCopy(initial, split.ModelBeforeRefit)
	if err != nil {
		return method.ParentModel{}, err
	}
	parentModel.BeforeRefit = tensorsBeforeRefit
	parentModel.Record = beforeRefit.From.Record.WithRefit(record)
	return parentModel, nil
}

// loadCopy loads a model into a copy of the weights, so the weights that train stay as they are. version names an earlier head or
// model that is stored with it, and is "" for the model itself.
func (f *fineTuning) loadCopy(m recipe.Model, version string) (trained.Loaded, []checkpoint.Tensor, error) {
	now, err := f.Steps.State()
	if err != nil {
		return trained.Loaded{}, nil, err
	}
	whole := f.Whole(now)
	params, buffers := bulk.Clone(whole.Params), slices.Clone(whole.Buffers)
	loaded, err := trained.BeginRun(f.Recipe, m, whole.Network, params, buffers, version)
	return loaded, weights.Tensors(whole.Network, params, buffers), err
}
