package method_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
)

// mostMixedGradient bounds the norm of the weighted mixed gradient, as a multiple of the clean gradient's norm.
const mostMixedGradient = 2

// Every loss is taken at its defaults, without the whitening, which would improve the model by itself.
func TestEveryLossLearns(t *testing.T) {
	testenv.Long(t)
	common := []string{"model.search=none", "batch={classes: 8, images: 3, shards: 1}", "data.augment={scale: [1, 1], ratio: [1, 1], flip: 0}", "data.validation=0"}
	data := photosOf(t, 120)
	data.weights = pretrain(t, setup{data, failingFineTuning, append(common, "train.steps=20")})
	for _, loss := range metrix.Forms() {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			k := trainEnds(t, setup{data, failingFineTuning, append(common, "train.steps=20", "optimizer.lr=0.003", "optimizer.trunk_lr_scale=1", "loss.form="+loss)})
			before := k.evaluations[0].Metrics.MAPAtR
			after := k.evaluations[k.step].Metrics.MAPAtR
			t.Logf("MAP@R from %.3f to %.3f", before, after)
			assert.Greater(t, after, before)

			for _, size := range []struct{ batch, classes int }{{8, 20}, {64, 1000}} {
				text := fmt.Sprintf("loss: {form: %s}\nmix: {level: embed, pairs: positive_negative}\nbatch: {classes: %d, images: 4}", loss, size.batch)
				r, err := recipe.Parse("mixed.yaml", []byte(text), nil)
				if err != nil {
					require.Contains(t, []string{"triplet", "smooth_ap", "sup_ap", "subcenter_arcface", "recall_at_k"}, loss, "only these mix no negatives: %v", err)
					return
				}
				ratio := mixedOverClean(t, r, size.classes)
				t.Logf("%+v: the mixed gradient is %.2f times the clean one", size, ratio)
				assert.Positive(t, ratio)
				warns := strings.Contains(fmt.Sprint(r.Advice()), "the mixed loss outweighs the clean one")
				assert.True(t, ratio < mostMixedGradient || warns, "%+v: %.1f times, and no warning", size, ratio)
			}
		})
	}
}

// trainEnds is trainAlone, but evaluates only before the first step and after the last.
func trainEnds(t *testing.T, s setup) *rank {
	k := s.newRank(t, false)
	for step := k.step + 1; step < k.training.Total; step++ {
		k.evaluations[step] = new(evaluation)
	}
	require.NoError(t, runGroup(t, []*rank{k}))
	return k
}

// pretrain returns a file with the last weights of a run.
func pretrain(t *testing.T, s setup) string {
	tensors, err := trainEnds(t, s).tensors()
	require.NoError(t, err)
	return writeWeights(t, tensors)
}

// mixedOverClean is the ratio of the gradients' norms, for a batch that is scattered around the proxies of its classes.
func mixedOverClean(t *testing.T, r *recipe.Recipe, classes int) float64 {
	form, err := r.Loss.NewForm()
	require.NoError(t, err)
	loss, err := metrix.New(form, 1)
	require.NoError(t, err)
	b := scatteredBatch(r.Batch, classes)
	if !form.UsesProxies() {
		b.Proxies = nil
	}
	gradient := func(mix metrix.Mix) []float32 {
		grad := metrix.Gradient{Embeddings: make([]float32, len(b.Embeddings))}
		_, err := loss.Evaluate(grad, b, mix, 0, metrix.NumAnchors(form, b))
		require.NoError(t, err)
		return grad.Embeddings
	}
	both := gradient(metrix.DrawBatchMix(r.Mix.Config(), 1, 0, b.Labels))
	var mixed, clean float64
	for i, g := range gradient(metrix.Mix{}) {
		mixed = math.Hypot(mixed, float64(both[i]-g))
		clean = math.Hypot(clean, float64(g))
	}
	return mixed / clean
}

func scatteredBatch(size recipe.Batch, classes int) metrix.Batch {
	const dim = 32
	draw := random.Of(1, random.Test)
	b := metrix.Batch{Dim: dim}
	for range classes * dim {
		b.Proxies = append(b.Proxies, float32(draw.Norm()))
	}
	for i := range size.Classes * size.Images {
		class := i / size.Images
		var row [dim]float64
		var length float64
		for k := range row {
			row[k] = float64(b.Proxies[class*dim+k]) + 1.5*draw.Norm()
			length = math.Hypot(length, row[k])
		}
		for _, x := range row {
			b.Embeddings = append(b.Embeddings, float32(x/length))
		}
		b.Labels = append(b.Labels, int32(class))
	}
	return b
}
