package finetune

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
)

// A residual head with fewer dimensions than the backbone has features (headsearch.IsShort) is a PCA projection. It begins as zeros, and
// like the whitening is fitted in the first step. The evaluation of step 0 fits a temporary projection.

// trainingSample is the training images on which heads are fitted in closed form. In a run on cached features, it also
// gathers their features.
func (f *fineTuning) trainingSample(ctx context.Context, g *method.Group) (*dataset.Split, error) {
	if f.headSample == nil {
		f.headSample = f.Train.Select(headsearch.WhiteningSample(f.Train.ByClass()))
	}
	return f.headSample, f.GatherFeaturesOf(ctx, g, f.headSample)
}

// projectionOptions say what a projection is fitted on. With neither option, that is the backbone's features as they are.
type projectionOptions struct {
	initialHead bool // project the outputs of the initial model's head; for the time before the first step
	whiten      bool // apply within-class whitening first, unless that head is trained
}

// fitProjection returns the parameters of the projection for the current backbone.
func (f *fineTuning) fitProjection(ctx context.Context, g *method.Group, options projectionOptions) ([]float32, error) {
	ctx = f.Monitor.WithProgress(ctx)
	r := f.Recipe
	// full is a second model, with a residual head of the full size. That head is zeros, the identity, unless it is loaded below.
	full, err := newOtherModel(headsearch.FullSize(r))
	if err != nil {
		return nil, err
	}
	if options.initialHead && r.Model.Pretrained != "" {
		if err := full.load(split.Start(r, f.Plan, f.Data.HeldOut)); err != nil {
			return nil, err
		}
	}
	now, err := f.Steps.State()
	if err != nil {
		return nil, err
	}
	// full gets the current backbone, whose parameters come before the head's.
	whole := f.Whole(now)
	bulk.Copy(full.blocks.Weights, whole.Params[:headOffset(whole.Network)])
	copy(full.blocks.Buffers, whole.Buffers)

	sample, err := f.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	rows, err := f.embedOther(ctx, g, full, sample, "embeddings for the projection")
	if err != nil {
		return nil, err
	}
	var whitening headsearch.Head // nil is the identity
	if options.whiten && evaluate.IsZero(full.head()) {
		if whitening, err = headsearch.Whiten(ctx, rows.X, sample.Labels(), rows.Dim); err != nil {
			return nil, err
		}
	}
	return headsearch.Shorten(ctx, full.head(), whitening, rows.X, r.Model.Dim, rows.Dim)
}

// withInitialProjection calls embed. At step 0, it meanwhile replaces a head that is not fitted yet by the projection of the initial model,
// and has that model saved as step 0.
func (f *fineTuning) withInitialProjection(ctx context.Context, g *method.Group, embed func() error) error {
	if g.Step > 0 || !headsearch.IsShort(f.Recipe) {
		return embed()
	}
	head, err := f.headParameters()
	if err != nil {
		return err
	}
	if !evaluate.IsZero(head) { // The initial model has brought a fitted head.
		return embed()
	}
	zeros := slices.Clone(head)
	// Step 0 stands for the initial model, so its head is projected without whitening.
	projection, err := f.fitProjection(ctx, g, projectionOptions{initialHead: true})
	if err != nil {
		return fmt.Errorf("fitting the projection to model.dim: %w", err)
	}
	if err := f.setHead(projection); err != nil {
		return err
	}
	err = embed()
	if err == nil {
		err = f.Checkpoints.HoldInitial()
	}
	return errors.Join(err, f.setHead(zeros))
}

// scoreSizes adds to the last evaluation of a fine-tuning the scores that the model would have with fewer dimensions. It is a
// Hook.Evaluated. Its result final is always false, so the calibration of the threshold goes on. There are scores only for a residual
// head on a pretrained backbone, and not if the run delivers its last model whatever the scores (DeliversLast).
func (f *fineTuning) scoreSizes(ctx context.Context, g *method.Group, e *scoring.Evaluation, embedded method.Embedded) (final bool, err error) {
	r := f.Recipe
	if g.Step != f.Total || r.Model.Head != "residual" || r.Model.Pretrained == "" || r.DeliversLast() {
		return false, nil
	}
	sample, err := f.trainingSample(ctx, g)
	if err != nil {
		return false, err
	}
	train, err := f.Embed(ctx, g, sample, "embeddings for the table of sizes")
	if err != nil {
		return false, err
	}
	e.Sizes, err = headsearch.ScoreSizes(ctx, train, embedded.Rows, embedded.Split, embedded.Known, r.Seed)
	return false, err
}
