package selfcheck

import (
	"context"
	"fmt"
	"math"
	"path/filepath"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// trial is a step that two engines must compute alike: a loss, a level of mixup, and further overrides.
type trial struct{ loss, level, more string }

// gradients compares a step of the small CNN with each of the paper's losses and levels of mixup.
func (c *checker) gradients(ctx context.Context) (string, error) {
	return c.compare(ctx, "gradients", trial{"contrastive_euclidean", "feature", "mix.hardest=0"}, trial{"proxy_anchor", "embed", "mix.hardest=0"},
		trial{"multi_similarity", "input", "mix.hardest=1"})
}

// transformer compares a step of a small ViT, since the default model is one.
func (c *checker) transformer(ctx context.Context) (string, error) {
	if !engine.MayHave(c.Engine.Name, engine.Transformers) {
		return "the " + c.Engine.Name + " engine computes no transformers", errSkipped
	}
	return c.compare(ctx, "transformer", trial{"multi_similarity", "embed", "model.arch=vit4 model.width=64 model.norm=layer"})
}

// compare compares the loss and gradient of each trial with those of a CPU engine in f32. The first trial is also compared in the
// precision of training. Rounding can flip a ReLU or a maximum, so gradients have a larger tolerance than losses.
func (c *checker) compare(ctx context.Context, check string, trials ...trial) (string, error) {
	if c.referenceEngine == "" {
		return "there is no second engine to compare with", errSkipped
	}
	inF32, err := c.compareIn(ctx, check, "f32", trials, stepErrors{loss: 1e-4, gradient: 1e-2})
	if err != nil {
		return "", err
	}
	text := "relative error against " + c.referenceEngine + inF32
	if c.Engine.Precision == "f32" {
		return text, nil
	}
	inLowerPrecision, err := c.compareIn(ctx, check, c.Engine.Precision, trials[:1], stepErrors{loss: 0.02, gradient: 0.5})
	if err != nil {
		return "", err
	}
	return text + inLowerPrecision, nil
}

// stepErrors are relative errors of a step's loss and gradient.
type stepErrors struct{ loss, gradient float64 }

// compareIn is compare for one precision. It returns a clause with the largest errors.
func (c *checker) compareIn(ctx context.Context, check, precision string, trials []trial, tolerance stepErrors) (string, error) {
	var worst stepErrors
	for _, t := range trials {
		name := check + "-" + precision + "-" + t.level
		set := "loss.form=" + t.loss + " mix.level=" + t.level + " " + t.more
		wantLoss, want, err := c.gradient(ctx, "reference-"+name, set+" engine.precision=f32 engine.name="+c.referenceEngine)
		if err != nil {
			return "", err
		}
		loss, got, err := c.gradient(ctx, name, set+" engine.precision="+precision)
		if err != nil {
			return "", err
		}
		worst.loss = max(worst.loss, math.Abs(loss/wantLoss-1))
		worst.gradient = max(worst.gradient, relativeError(got, want))
		if !(worst.loss <= tolerance.loss && worst.gradient <= tolerance.gradient) { // The negation also catches NaN.
			return "", fmt.Errorf("%s with %s mixup in %s differs from %s: the relative error is %.2g for the loss (tolerance %g), and %.2g for the gradient (tolerance %g)",
				t.loss, t.level, precision, c.referenceEngine, worst.loss, tolerance.loss, worst.gradient, tolerance.gradient)
		}
	}
	return fmt.Sprintf("; in %s: loss %.2g, gradient %.2g", precision, worst.loss, worst.gradient), nil
}

// gradient trains one step of SGD, after which the momentum buffer is the gradient.
func (c *checker) gradient(ctx context.Context, name, set string) (loss float64, gradient []float32, err error) {
	log, err := c.trainAndReadLog(ctx, name, 1, set+" optimizer.name=sgd optimizer.momentum=0.9 optimizer.weight_decay=0 batch.classes=4 batch.shards=2")
	if err != nil {
		return 0, nil, err
	}
	_, files, err := checkpoint.Load(filepath.Join(rundir.Checkpoints(filepath.Join(c.dir, name)), "step-00000001"))
	// SGD stores its step count and the momentum buffer.
	for _, t := range files["optimizer"] {
		if t.Name != "steps" {
			gradient = t.Data
		}
	}
	return log[0].Loss.Total, gradient, err
}

// relativeError returns the norm of got - want, divided by the norm of want.
func relativeError(got, want []float32) float64 {
	var difference, norm float64
	for i, w := range want {
		difference = math.Hypot(difference, float64(got[i]-w))
		norm = math.Hypot(norm, float64(w))
	}
	return difference / norm
}
