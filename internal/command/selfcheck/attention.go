package selfcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/results/rundir"
)

const (
	// attentionModel is overrides of the recipe, separated by spaces. It has four blocks of a ViT-S, which compile fast, and
	// 785 tokens, which keep a GPU busy.
	attentionModel = "model.arch=vit4 model.width=384 model.norm=layer data.size=224 data.resize=224 loss.form=multi_similarity mix.level=none"
	attentionSteps = 25
	// attentionTolerance bounds the relative error of the gradient with fused attention against plain attention, both in bf16.
	attentionTolerance = 0.1
)

// attention checks fused attention (engine.attention: cudnn). Training does not need it, so an error says how to do without it.
// The text is the check's line in the report: its figures or, with errSkipped, why it was skipped.
func (c *checker) attention(ctx context.Context) (string, error) {
	canFuse := engine.Has(c.Engine.Name, engine.FusedAttention) && c.Engine.Precision == "bf16" &&
		devices.Accelerated() && devices.Visible() != 0
	if !canFuse {
		return "fused attention needs xla in bf16 on an NVIDIA GPU", errSkipped
	}
	if gpumemory.ForcesFusedAttention() {
		return "unset METRIX_XLA_ATTENTION to compare fused attention with plain", errSkipped
	}
	text, err := c.compareAttention(ctx, attentionModel)
	if err != nil {
		return "", fmt.Errorf("%w; leave engine.attention at plain, its default", err)
	}
	return text, nil
}

// compareAttention compares the gradient and the speed of fused attention with those of plain attention, and checks that a fused run
// is reproducible. plain has the overrides of the model.
func (c *checker) compareAttention(ctx context.Context, plain string) (string, error) {
	fused := plain + " engine.attention=cudnn"
	_, want, err := c.gradient(ctx, "plain-gradient", plain)
	if err != nil {
		return "", err
	}
	_, got, err := c.gradient(ctx, "fused-gradient", fused)
	if err != nil {
		return "", err
	}
	relative := relativeError(got, want)
	if !(relative <= attentionTolerance) { // The negation also catches NaN.
		return "", fmt.Errorf("with fused attention, the gradient has a relative error of %.2g (tolerance %g)", relative, attentionTolerance)
	}
	plainSpeed, _, err := c.timeAttention(ctx, plain)
	if err != nil {
		return "", err
	}
	fusedSpeed, firstHash, err := c.timeAttention(ctx, fused)
	if err != nil {
		return "", err
	}
	// The second fused run starts with an empty cache of compiled programs, to show that cuDNN chooses the same plan again.
	restoreCache := c.compileAfresh("attention")
	defer restoreCache()
	_, secondHash, err := c.timeAttention(ctx, fused)
	if err != nil {
		return "", err
	}
	text, err := sameHash("a second run with fused attention", secondHash, firstHash)
	return fmt.Sprintf("relative error against plain: %.2g; %.0f images/s against %.0f; %s", relative, fusedSpeed, plainSpeed, text), err
}

// timeAttention trains on batches of 32 images, with overrides of the recipe. It returns the speed of the last step, and the hash
// of the trained parameters.
func (c *checker) timeAttention(ctx context.Context, overrides string) (imagesPerSecond float64, hash string, err error) {
	const name = "attention"
	const training = " batch.classes=8 batch.shards=1 optimizer.lr=1e-5 train.eval_every_steps=0 train.checkpoint_every_steps=1000"
	defer os.RemoveAll(filepath.Join(c.dir, name))
	log, err := c.trainAndReadLog(ctx, name, attentionSteps, overrides+training)
	if err != nil {
		return 0, "", err
	}
	result, err := rundir.ReadResult(filepath.Join(c.dir, name))
	if err != nil {
		return 0, "", err
	}
	return log[attentionSteps-1].ImagesPerSecond, result.ParameterHash, nil
}
