package step_test

import (
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// randomColours replaces the images of a batch by plain colours that are drawn anew for each step, and so say nothing about their labels.
func randomColours(b *step.Batch) {
	b.Load = func(_ context.Context, dst []float32, items []sampler.Item) error {
		area := len(dst) / max(1, 3*len(items))
		for i, item := range items {
			r := random.Of(1, random.Test, uint64(b.Step), uint64(item.Image), uint64(item.Use))
			for channel := range 3 {
				colour := float32(r.Norm())
				for k := range area {
					dst[(3*i+channel)*area+k] = colour
				}
			}
		}
		return nil
	}
}

// Nothing can be learnt from random labels, unless batch norm tells the network which images share a shard.
func TestRandomLabelsKeepTheLossAtChance(t *testing.T) {
	testenv.Long(t)
	const steps, last = 150, 50
	const setUp = "model.norm=batch model.dim=16 loss.form=supcon batch.classes=8 batch.images=4 batch.shards=4 optimizer.lr=0.02 optimizer.eps=1e-8 train.steps=150"
	chance := math.Log(8*4 - 1)
	e := step.OnOneDNN(t)
	finalLoss := func(t *testing.T, set string) (mean float64) {
		w := workersOf(t, mustResolve(t, setUp, set), e, 4)[0]
		for at := range run.Step(steps) {
			b := w.batch(at)
			randomColours(b)
			out, err := w.Step(t.Context(), w.place, b)
			require.NoError(t, err)
			if at >= steps-last {
				mean += out.Loss.Clean / last
			}
		}
		t.Logf("the loss ends at %.2f, and chance is %.2f", mean, chance)
		return mean
	}
	require.Less(t, finalLoss(t, "mix.level=none batch.spread=no"), chance-0.1, "whole classes show that the test can see the leak")
	for _, set := range []string{
		"mix.level=none", "mix.level=embed", "mix.level=input", allNegatives, "mix.level=feature mix.hardest=2 mix.partners=shard",
	} {
		t.Run(set, func(t *testing.T) { require.Greater(t, finalLoss(t, set), chance-0.05) })
	}
}
