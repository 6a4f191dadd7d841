// Package finetune is the method of training steps: it draws a batch, and updates the model with the gradient of the loss. It trains from
// scratch, fine-tunes a pretrained model, or trains a head on cached features. Whatever else a run does is a Hook.
//
// A residual head maps features x to x + W x + b, and is untrained while W and b are zeros. It can be fitted in closed form, as a
// within-class whitening. A short head (headsearch.IsShort) has fewer outputs than features, and is a PCA projection. A run can begin
// with the model of an earlier run, its parent. If the parent was refitted on its test images, its head from before that is stored too.
package finetune

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/run"
)

// fineTuning implements method.Method. Its methods get a method.Group: the ranks that compute together, with this rank's shards (Own)
// and the number of updates so far (Step). Data.Test has the images of the evaluations, which may be validation images.
type fineTuning struct {
	// Training has the Recipe, the dataset (Data), the split that batches are drawn from (Train), the Sampler, the source of batches
	// (Batches), the trainer that computes a step (Steps), and the number of steps of the run (Total).
	*method.Training
	hooks      []Hook
	testSplit  *dataset.Split // the images of the test stage, as opposed to Data.Test; made on first use
	headSample *dataset.Split // the training images on which heads are fitted in closed form; trainingSample makes it on first use
}

// New returns the method and what it trains. Further hooks follow the built-in ones. The caller initialises the Training, and
// in the end closes its Steps.
func New(cfg method.Config, further ...Hook) (method.Method, *method.Training, error) {
	t, err := method.NewTraining(cfg, nil) // The nil leaves the configuration of the steps as the recipe gives it.
	if err != nil {
		return nil, nil, err
	}
	// If the last step replaces the head by a whitening, the step before it is evaluated too, unless the run delivers its last model anyway.
	_, whitensLast := cfg.Recipe.Whitening()
	t.EvaluatesBeforeLast = whitensLast && !cfg.Recipe.DeliversLast()
	f := &fineTuning{Training: t}
	f.hooks = append(f.builtInHooks(), further...)
	return f, t, nil
}

// Start implements method.Method. It starts to load the rows of this rank, for the steps from g.Step on.
func (f *fineTuning) Start(ctx context.Context, g *method.Group) (method.Stepper, error) {
	if err := f.GatherFeatures(ctx, g); err != nil { // This does nothing unless the run trains on cached features.
		return nil, err
	}
	lo, hi := g.Rows() // this rank's range of the global batch
	shardRows := (hi - lo) / g.Own.Count
	return &stepper{f, loader.Start(ctx, f.Batches, lo, hi, shardRows, g.Step, f.Total)}, nil
}

// stepper implements method.Stepper. It makes the steps of one group, for which its loader prepares batches in the background.
type stepper struct {
	*fineTuning
	batches *loader.Loader
}

// Close implements method.Stepper. It stops the loader.
func (s *stepper) Close() { s.batches.Close() }

// Advance implements method.Stepper. It makes one update, wrapped in the Update of each hook. around nests the wrappers that its
// first function selects, and calls its second function inside them.
func (s *stepper) Advance(ctx context.Context, g *method.Group) (out step.Outcome, err error) {
	err = s.around(ctx, g, func(h Hook) Wrapper { return h.Update }, func() (err error) {
		out, err = s.update(ctx, g)
		return err
	})
	return out, err
}

// update trains on the next batch.
func (s *stepper) update(ctx context.Context, g *method.Group) (out step.Outcome, err error) {
	// The loader runs ahead with a placeholder if the sampler cannot draw a batch. The error is due at that batch's step.
	if err := s.Sampler.Check(g.Step); err != nil {
		return out, err
	}
	var batch *step.Batch
	var recycle func() // returns the batch's memory to the loader
	load := func() (err error) {
		batch, recycle, err = s.batches.Next(ctx)
		return err
	}
	compute := func(ctx context.Context) (err error) {
		out, err = s.Steps.Step(ctx, g.Place, batch) // Place is this rank's place in the group, with its shards.
		if err != nil {
			return fmt.Errorf("step %d: %w", g.Step, err)
		}
		return nil
	}
	// TimeStep calls load and then compute, and measures both.
	if err := s.Monitor.TimeStep(ctx, load, compute); err != nil {
		return out, err
	}
	recycle()
	return out, nil
}

// Evaluate implements method.Method. It embeds the evaluation images within the Embed of each hook, and has score rank them. It then
// adds the threshold for "unknown" and, if the recipe asks for it, the geometry: the embeddings' alignment, uniformity and utilisation.
func (f *fineTuning) Evaluate(ctx context.Context, g *method.Group, score func(method.Embedded) (*scoring.Evaluation, error)) (*scoring.Evaluation, error) {
	// Known is the number of leading queries whose classes are trained on.
	test := method.Embedded{Split: f.Data.Test, Known: evaluate.Known(f.Data.Train, f.Data.Test)}
	err := f.around(ctx, g, func(h Hook) Wrapper { return h.Embed }, func() (err error) {
		test.Rows, err = f.Embed(ctx, g, test.Split, "test embeddings") // The text names the all-gather of the rows.
		return err
	})
	if err != nil {
		return nil, err
	}
	evaluation, err := score(test)
	if err != nil {
		return nil, err
	}
	if err := f.calibrate(ctx, g, evaluation, test); err != nil {
		return nil, fmt.Errorf("evaluation: %w", err)
	}
	if g.Step == 0 && headsearch.IsShort(f.Recipe) { // The projection is not fitted yet, so the geometry would mean nothing.
		return evaluation, nil
	}
	return evaluation, f.AddGeometry(ctx, g, evaluation, test)
}

// calibrate lets the hooks add to an evaluation, and then fits the threshold for "unknown" on the validation images.
func (f *fineTuning) calibrate(ctx context.Context, g *method.Group, e *scoring.Evaluation, embedded method.Embedded) error {
	for _, h := range f.hooks {
		if h.Evaluated == nil {
			continue
		}
		final, err := h.Evaluated(ctx, g, e, embedded)
		// final says that the hook has settled the threshold, so neither later hooks nor the calibration run.
		if final || err != nil {
			return err
		}
	}
	// Only validation images may calibrate a threshold. HeldOut says that Data.Test consists of such images.
	if !f.Data.HeldOut {
		return nil
	}
	// searches records how each query fares in the gallery. Calibrate returns a threshold, or else the reason why there is none.
	// TradeOff gives the effects of other thresholds.
	searches := evaluate.Searches{Rule: f.Recipe.Eval.Prediction}
	queries, gallery := evaluate.Queries(embedded.Split, embedded.Rows)
	err := searches.Add(ctx, queries, gallery, embedded.Known, f.Threads)
	e.Threshold, e.NoThreshold = searches.Calibrate(len(f.Train.Classes))
	e.TradeOff = searches.TradeOff()
	return err
}

// Heads implements method.Method, which asks for the tensors that a checkpoint has beside the network. This method has none.
func (*fineTuning) Heads(run.Step) []checkpoint.Tensor { return nil }

// Fitted implements method.Method. Given the content hashes of all images, it returns those of the images that the model is fitted on.
// These are the training images, which come first.
func (f *fineTuning) Fitted(hashes []uint64) []uint64 { return hashes[:len(f.Data.Train.Images)] }

// Used implements method.Method. It filters images, and keeps those that the run has read within its first steps. An image is an index
// among all images, of which the training images come first. A training image is used if it was in a batch, or in the sample from which
// the head or the proxies start. All other images count as used.
func (f *fineTuning) Used(images []int, steps run.Step) []int {
	used := make([]bool, len(f.Data.Train.Images))
	whitensFirst, _ := f.Recipe.Whitening()
	if whitensFirst || headsearch.IsShort(f.Recipe) {
		for _, i := range headsearch.WhiteningSample(f.Train.ByClass()) {
			used[i] = true
		}
	}
	if headsearch.StartsAtClassMeans(f.Recipe) {
		for _, i := range slices.Concat(headsearch.MeanSample(f.Train.ByClass())...) {
			used[i] = true
		}
	}
	for step := range steps {
		for _, row := range f.Sampler.Batch(step) {
			used[row.Image] = true
		}
	}
	isUnusedTrainingImage := func(i int) bool { return i < len(used) && !used[i] }
	return slices.DeleteFunc(slices.Clone(images), isUnusedTrainingImage)
}
