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
//
// All ranks of the method.Group g must call these methods together, since they share the work of embedding. g.Step counts the updates
// so far. The text that Embed and embedOther take names their all-gather.

// trainingSample returns the training images on which heads are fitted in closed form: a fixed sample, spread evenly over the classes.
// In a run on cached features, it also gives all ranks their features.
func (f *fineTuning) trainingSample(ctx context.Context, g *method.Group) (*dataset.Split, error) {
	if f.headSample == nil {
		f.headSample = f.Train.Select(headsearch.WhiteningSample(f.Train.ByClass()))
	}
	return f.headSample, f.GatherFeaturesOf(ctx, g, f.headSample)
}

// projectionOptions say what a projection is fitted on. With neither option, that is the backbone's features as they are.
type projectionOptions struct {
	initialHead bool // project the outputs of the initial model's head; meant for use before the first update
	whiten      bool // apply within-class whitening first, unless initialHead has loaded a trained head
}

// fitProjection returns the parameters of the projection for the current backbone, in the layout that setHead takes.
// It leaves the model in training unchanged.
func (f *fineTuning) fitProjection(ctx context.Context, g *method.Group, options projectionOptions) ([]float32, error) {
	ctx = f.Monitor.WithProgress(ctx) // Long work under this context shows its progress.
	r := f.Recipe
	// full is a second model, with a residual head of the full size. That head is zeros, the identity, unless it is loaded below.
	full, err := newOtherModel(headsearch.FullSize(r))
	if err != nil {
		return nil, err
	}
	if options.initialHead && r.Model.Pretrained != "" {
		// Start returns the initial model, and which of its stored heads to load. If the run holds out validation images (HeldOut),
		// that is a head which was not fitted on the parent's held-out images.
		initial, head, err := split.Start(r, f.Plan, f.Data.HeldOut)
		if err != nil {
			return nil, err
		}
		if err := full.load(initial, head); err != nil {
			return nil, err
		}
	}
	state, err := f.Steps.State()
	if err != nil {
		return nil, err
	}
	// full gets the current backbone, whose parameters come before the head's. On cached features the steps train only the head, and
	// Whole adds the backbone to their state. Buffers are the values that no gradient changes, such as the statistics of batch norm.
	current := f.Whole(state)
	bulk.Copy(full.blocks.Weights, current.Params[:headOffset(current.Network)])
	copy(full.blocks.Buffers, current.Buffers)

	sample, err := f.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	embeddings, err := f.embedOther(ctx, g, full, sample, "embeddings for the projection")
	if err != nil {
		return nil, err
	}
	var whitening headsearch.Head // nil is the identity
	if options.whiten && evaluate.IsZero(full.head()) {
		if whitening, err = headsearch.Whiten(ctx, embeddings.X, sample.Labels(), embeddings.Dim); err != nil {
			return nil, err
		}
	}
	// Shorten chains the full head, the whitening and a PCA of the embeddings into one head, and keeps its first model.dim outputs.
	return headsearch.Shorten(ctx, full.head(), whitening, embeddings.X, r.Model.Dim, embeddings.Dim)
}

// withInitialProjection calls embed, which embeds the images of an evaluation. At step 0, a short head that is still zeros is replaced
// during that call by the projection of the initial model. That model is also saved as step 0. Afterwards, the head is zeros again.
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
	zeros := slices.Clone(head) // head is a view of the model's parameters, which setHead overwrites.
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
		err = f.Checkpoints.HoldInitial() // It copies the model, and so must come before the head is reset.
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
	sampleEmbeddings, err := f.Embed(ctx, g, sample, "embeddings for the table of sizes")
	if err != nil {
		return false, err
	}
	// A PCA is fitted on the sample, and applied to the evaluation's embeddings. Known counts their leading queries of known classes.
	e.Sizes, err = headsearch.ScoreSizes(ctx, sampleEmbeddings, embedded.Rows, embedded.Split, embedded.Known, r.Seed)
	return false, err
}
