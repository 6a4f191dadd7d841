package finetune

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/model"
)

// withInitialHead calls update, and before the first step initialises an untrained head. The initialisation counts as part of that step,
// and is undone if the step fails: step 0 is the pretrained model in every evaluation, checkpoint and worker that joins.
func (f *fineTuning) withInitialHead(ctx context.Context, g *method.Group, update func() error) error {
	// A short head must be fitted in the first step even if the recipe does not whiten it.
	whitensFirst, _ := f.Recipe.Whitening()
	fitsHead := whitensFirst || headsearch.IsShort(f.Recipe)
	if g.Step > 0 || !fitsHead {
		return update()
	}
	head, err := f.headParameters()
	if err != nil {
		return err
	}
	if !evaluate.IsZero(head) { // an earlier run has trained it
		return update()
	}
	untrained := slices.Clone(head)
	fitted, err := f.fitInitialHead(ctx, g, whitensFirst)
	if err == nil {
		err = f.setHead(fitted)
	}
	if err != nil {
		return fmt.Errorf("initialising the head: %w", err)
	}
	if whitensFirst {
		f.Log.Info("the head is initialised with within-class whitening")
	}
	err = update()
	if err != nil {
		_ = f.setHead(untrained) // fails only after a divergence or the loss of the device, and then this state is never used
	}
	return err
}

// fitInitialHead returns the parameters with which an untrained head begins. whiten matters only for a short head, since another
// head is fitted only to whiten it.
func (f *fineTuning) fitInitialHead(ctx context.Context, g *method.Group, whiten bool) ([]float32, error) {
	if headsearch.IsShort(f.Recipe) {
		return f.fitProjection(ctx, g, projectionOptions{initialHead: true, whiten: whiten})
	}
	return f.fitWhitening(ctx, g)
}

// withFinalWhitening calls update, and in the last step replaces the trained head by the whitening of the trained backbone. That is fitted
// before the update, which cannot be undone if a worker fails. At the end of a cosine schedule, the update hardly changes the backbone.
func (f *fineTuning) withFinalWhitening(ctx context.Context, g *method.Group, update func() error) error {
	_, whitensLast := f.Recipe.Whitening()
	isLastStep := g.Step+1 == f.Total
	if !isLastStep || !whitensLast {
		return update()
	}
	var whitened []float32
	// Averaged puts the moving average of the weights in their place, if the run keeps one, since that is the model which is delivered.
	err := f.Steps.Averaged(g.Step, func() (err error) {
		whitened, err = f.whitenBackbone(ctx, g)
		return err
	})
	if err != nil {
		return fmt.Errorf("whitening after fine-tuning: %w", err)
	}
	if err := update(); err != nil {
		return err
	}
	f.Log.Info("the trained head is replaced by within-class whitening")
	// The update has added a step. The whitened head goes into the averaged weights, if there are any, for which it was fitted.
	return f.Steps.Averaged(g.Step+1, func() error { return f.setHead(whitened) })
}

// whitenBackbone returns the parameters of a head that whitens the backbone's features. It leaves the model's head as it was.
func (f *fineTuning) whitenBackbone(ctx context.Context, g *method.Group) ([]float32, error) {
	if headsearch.IsShort(f.Recipe) {
		// The projection is fitted anew for the trained backbone: not from the initial model's head, and with whitening.
		return f.fitProjection(ctx, g, projectionOptions{whiten: true})
	}
	head, err := f.headParameters()
	if err != nil {
		return nil, err
	}
	trained := slices.Clone(head)
	// A residual head of zeros is the identity, so the embeddings are then the backbone's features.
	if err := f.setHead(make([]float32, len(head))); err != nil {
		return nil, err
	}
	whitened, err := f.fitWhitening(ctx, g)
	return whitened, errors.Join(err, f.setHead(trained))
}

// fitWhitening returns the parameters of the residual head that whitens the embeddings of a sample of the training images.
func (f *fineTuning) fitWhitening(ctx context.Context, g *method.Group) ([]float32, error) {
	ctx = f.Monitor.WithProgress(ctx)
	sample, err := f.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	rows, err := f.Embed(ctx, g, sample, "embeddings for whitening")
	if err != nil {
		return nil, err
	}
	head, err := headsearch.Whiten(ctx, rows.X, sample.Labels(), rows.Dim)
	if err != nil {
		return nil, err
	}
	return head.Residual(rows.Dim), nil
}

// headParameters returns a view of the residual head's weights and bias.
func (f *fineTuning) headParameters() ([]float32, error) {
	state, err := f.Steps.State()
	if err != nil {
		return nil, err
	}
	// The head's bias follows its weights, in the list of parameters and in the vector.
	at := slices.IndexFunc(f.Network.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })
	weight, bias := f.Network.Params[at], f.Network.Params[at+1]
	return state.Params[weight.Offset : bias.Offset+bias.Size], nil
}

// setHead overwrites the head's weights and bias, and tells the trainer of the steps that its state has changed.
func (f *fineTuning) setHead(params []float32) error {
	head, err := f.headParameters()
	if err != nil {
		return err
	}
	copy(head, params)
	f.Steps.Written()
	return nil
}
