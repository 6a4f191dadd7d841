package step

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// layoutOf is a batch of classes of equal size, in shards.
type layoutOf struct{ classes, images, shards int }

// gradientOf returns the loss and the gradient of a step of workers that own so many shards each.
func (l layoutOf) gradientOf(t *testing.T, c Config, counts ...int) (loss engine.Value, gradient []float32) {
	c.Rows, c.Shards, c.Classes = l.classes*l.images, l.shards, l.classes+1
	var members []run.Shards
	rings := places(t, counts...)
	for _, p := range rings {
		members = append(members, p.Own)
	}
	var workers sync.WaitGroup
	for _, p := range rings {
		tr, place := open(t, c), NewPlace(p.Ring, p.Rank, members, c.Rows/l.shards)
		workers.Go(func() {
			s := tr.newStep(place, batchOf(place, 0, c.Rows, l.images))
			defer s.release()
			out, err := s.gradient(t.Context())
			if assert.NoError(t, err); place.Rank == 0 {
				loss, gradient = out.Loss, slices.Clone(tr.blocks.Sums[:len(tr.blocks.Weights)])
			}
		})
	}
	workers.Wait()
	return loss, gradient
}

// requireMaterialised compares a step with all negatives to one that mines as many hardest negatives as there are, and so
// materialises every mixed feature map. One worker and two must have the same bits.
func (l layoutOf) requireMaterialised(t *testing.T, c Config) {
	c.Mix.Weight, c.Mix.Hardest = 2, (l.classes-1)*l.images
	if c.Mix.WithinShards {
		c.Mix.Hardest = (l.classes/l.shards - 1) * l.images
	}
	wantLoss, want := l.gradientOf(t, c, 1, l.shards-1) // xla leaves the gradients of a lone worker on the device
	c.Mix.Hardest = 0
	loss, got := l.gradientOf(t, c, 1, l.shards-1)
	require.NotZero(t, wantLoss.Mixed)
	require.Equal(t, wantLoss.Clean, loss.Clean)
	require.InEpsilon(t, wantLoss.Mixed, loss.Mixed, 1e-5)
	var difference, norm float64
	for i, w := range want {
		difference, norm = math.Hypot(difference, float64(got[i]-w)), math.Hypot(norm, float64(w))
	}
	t.Logf("relative difference of the gradients: %.2g", difference/norm)
	require.Less(t, difference/norm, 1e-4)
	if c.Engine.Name() != "xla" {
		aloneLoss, alone := l.gradientOf(t, c, l.shards)
		require.Equal(t, loss, aloneLoss)
		require.Equal(t, got, alone)
	}
}

// wideMaps gives conv4 feature maps of several positions, and more channels than fit in one block.
func wideMaps(c *Config) {
	whole, _ := model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 24, Cut: "conv2"})
	c.Network, _ = model.Assemble("conv2", whole.Input, whole.Backbone, model.EmbeddingHead(whole.Features.C, 6))
}

func wideMapsWithMaxPooling(c *Config) {
	whole, _ := model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 24, Cut: "conv2"})
	channels := whole.Features.C
	head := []model.Layer{&model.GlobalMaxPool{}, &model.LayerNorm{Name: "norm", Channels: channels, Plain: true}}
	c.Network, _ = model.Assemble("conv2", whole.Input, whole.Backbone, append(head, model.EmbeddingHead(channels, 6)[1:]...))
}

func TestAllNegativesEqualMaterialisedMixesForEveryLoss(t *testing.T) {
	tested := 0
	for _, name := range metrix.Forms() {
		for _, pairs := range []string{"positive_negative", "anchor_negative"} {
			c := testConfig(t, metrix.LevelEmbed, wideMaps)
			c.Loss, _ = metrix.NewForm(name, nil)
			c.Mix.Per, _ = c.Loss.LeastMix()
			if c.Mix.Pairs = pairs; metrix.CheckMix(c.Loss, c.Mix.MixConfig, 3) != nil {
				continue
			}
			c.Mix.Level, tested = metrix.LevelFeature, tested+1
			require.NoError(t, metrix.CheckMix(c.Loss, c.Mix.MixConfig, 3))
			t.Run(name+"/"+pairs, func(t *testing.T) { layoutOf{4, 3, 2}.requireMaterialised(t, c) })
		}
	}
	require.Greater(t, tested, 20)
}

func TestAllNegativesEqualMaterialisedMixesOnEveryEngine(t *testing.T) {
	testenv.Long(t)
	network := func(s model.Spec) func(*Config) {
		s.Side, s.Width = testSide, 8
		if s.Dim = 6; s.Head == "none" || s.Head == "residual" {
			s.Dim = s.Pooled()
		}
		n, err := model.Build(s)
		require.NoError(t, err)
		return func(c *Config) { c.Network = n }
	}
	small := layoutOf{4, 3, 2}
	cases := []struct {
		name string
		layoutOf
		edit []func(*Config)
	}{
		{"average and max pooling", small, []func(*Config){wideMaps}},
		{"both tokens, stochastic depth", small, []func(*Config){network(model.Spec{Arch: "vit4", Pool: "both", Registers: 1, Head: "norm_linear", DropPath: 0.5})}},
		{"max pooling alone", small, []func(*Config){wideMapsWithMaxPooling}},
		// xla compiles for seconds, so it takes only the cases above.
		{"within shards", small, []func(*Config){wideMaps, func(c *Config) { c.Mix.WithinShards = true }}},
		{"a draw for each class", small, []func(*Config){wideMaps, drawPerClass}},
		{"several chunks", layoutOf{26, 2, 2}, []func(*Config){network(model.Spec{Arch: "conv4"})}},
		{"class token, no parameters in the head", small, []func(*Config){network(model.Spec{Arch: "vit4", Head: "none"})}},
		{"mean of the patches", small, []func(*Config){network(model.Spec{Arch: "vit4", Pool: "mean", Head: "residual"})}},
		{"cut after GeM", small, []func(*Config){network(model.Spec{Arch: "conv4", Pool: "gem", Cut: model.AfterPooling})}},
	}
	for _, name := range []string{"gorgonia", "onednn", "xla"} {
		t.Run(name, func(t *testing.T) {
			e, own := testConfig(t, metrix.LevelNone).Engine, cases
			switch name {
			case "onednn":
				e = onOneDNN(t)
			case "xla":
				e, own = onXLA(t, 1), cases[:3]
			}
			for _, x := range own {
				c := testConfig(t, metrix.LevelFeature, x.edit...)
				c.Engine = e
				t.Run(x.name, func(t *testing.T) { x.requireMaterialised(t, c) })
			}
		})
	}
}

func onOneDNN(t testing.TB) engine.Engine {
	e, err := onednn.Find(engine.F32)
	if err != nil {
		t.Skip(err)
	}
	return e
}

// A fused step gives the same bits on whichever devices its shards are, and nearly the same result as the host's pooling.
// TestRandomRecipes covers each loss.
func TestAllNegativesOnSeveralDevicesOfXLA(t *testing.T) {
	testenv.Long(t)
	one, two := onXLA(t, 1), onXLA(t, 2)
	plugin, err := xla.Look()
	require.NoError(t, err)
	most := 1e-4
	if plugin.Accelerates() {
		most = 2e-3 // A GPU rounds differently. With proxy anchor, changing the images by a millionth moves weights by up to 7e-4.
	}
	for name, edit := range map[string]func(*Config){
		"pairs": func(c *Config) {
			c.Schedule.HeadOnlyEpochs, c.Average, c.GradientCache, c.Scratch = 0.2, 0.9, true, t.TempDir()
			c.AverageWarmup = true
		},
		"mean over non-zero terms of proxies": func(c *Config) {
			c.Loss, _ = metrix.NewForm("contrastive", map[string]float64{"margin": 0.1})
			c.Loss.Anchors, c.Loss.Reduction, c.Shards = metrix.Proxy, metrix.MeanOverNonZero, 2
		},
		"a draw for each class, non-zero terms, within shards": func(c *Config) {
			c.Loss, _ = metrix.NewForm("contrastive_euclidean", nil)
			c.Mix.WithinShards, c.Mix.Per, c.Mix.Pairs, c.Shards = true, "class", "both", 2
		},
		"proxies as anchors, within shards": func(c *Config) {
			c.Loss, _ = metrix.NewForm("proxy_anchor", nil)
			c.Mix.WithinShards, c.Mix.Per, c.Shards = true, "pair", 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t, metrix.LevelFeature, wideMaps, func(c *Config) {
				c.Mix.Hardest, c.Mix.Pairs, c.Optimizer.Name, c.Schedule.Base = 0, "positive_negative", "sgd", 0.1
			}, edit)
			n := c.Shards
			want, done := cluster{one, 99, []int{n}}.train(t, c)
			require.EqualValues(t, testSteps, done.fused.Load())
			for _, x := range []cluster{{two, 99, []int{n}}, {two, 1, []int{1, n - 1}}} {
				got, _ := x.train(t, c)
				require.Equal(t, want, got, fmt.Sprint(x.shards))
			}
			onHost, done := cluster{testConfig(t, metrix.LevelNone).Engine, 0, []int{n}}.train(t, c)
			require.Zero(t, done.fused.Load())
			require.InDeltaSlice(t, onHost, want, most)
		})
	}
}

// No weights are given out after a fused step whose gradients were out of range, although that step does not wait to learn it.
func TestAFusedStepDivergesLater(t *testing.T) {
	c := testConfig(t, metrix.LevelFeature, wideMaps, func(c *Config) { c.Mix.Hardest, c.Mix.Pairs, c.Mix.Weight = 0, "positive_negative", 1e3 })
	c.Engine = onXLA(t, 1)
	tr, place := open(t, c), places(t, testShards)[0]
	state, err := tr.State()
	require.NoError(t, err)
	for i := range tr.blocks.Head.Of(state.Params) {
		tr.blocks.Head.Of(state.Params)[i] *= 1e-9 // the L2 norm then makes the gradients huge, and leaves the loss as it is
	}
	tr.Written()
	_, err = tr.Step(t.Context(), place, batch(place, 0))
	require.NoError(t, err)
	require.ErrorIs(t, tr.Averaged(1, func() error { t.Error("the weights are evaluated"); return nil }), ErrDiverged)
	_, err = tr.State()
	require.ErrorIs(t, err, ErrDiverged)
	_, err = tr.Step(t.Context(), place, batch(place, 1))
	require.ErrorIs(t, err, ErrDiverged)
}

func TestClassRows(t *testing.T) {
	for want, all := range map[int][][]int32{2: {{7, 7, 1, 1}}, 0: {{7, 7, 1}, {7, 1, 7, 1}, {7, 1, 1, 1}, {1, 1, -1, -1}}} {
		for _, labels := range all {
			require.Equal(t, want, rowsPerClass(labels), "%v", labels)
		}
	}
}

func TestAllNegativesRefuseWhatCannotBeMixed(t *testing.T) {
	for words, edit := range map[string]func(*Config){
		"mix.hardest":  transformer,
		"mix.partners": func(c *Config) { c.Mix.WithinShards = true },
	} {
		place := places(t, testShards)[0]
		_, err := open(t, testConfig(t, metrix.LevelFeature, edit, func(c *Config) { c.Mix.Hardest = 0 })).Step(t.Context(), place, batch(place, 0))
		require.ErrorContains(t, err, words)
	}
}

func TestEmbeddingsAreMixedWithinShardsWhoeverOwnsThem(t *testing.T) {
	l := layoutOf{4, 3, 2}
	c := testConfig(t, metrix.LevelEmbed, drawPerClass)
	acrossShards, _ := l.gradientOf(t, c, 2)
	c.Mix.WithinShards = true
	loss, gradient := l.gradientOf(t, c, 2)
	require.Equal(t, acrossShards.Clean, loss.Clean)
	require.Less(t, loss.Mixed, acrossShards.Mixed, "its sums have fewer terms")
	lossOfTwo, gradientOfTwo := l.gradientOf(t, c, 1, 1)
	require.Equal(t, loss, lossOfTwo)
	require.Equal(t, gradient, gradientOfTwo)
}

func TestAllNegativesWithinShardsAreTheSameForAnyWorkers(t *testing.T) {
	c := testConfig(t, metrix.LevelFeature, func(c *Config) {
		c.Shards = 2 // each shard has two classes
		c.Mix.Hardest = 0
		c.Mix.WithinShards = true
	})
	want, _ := cluster{c.Engine, 0, []int{2}}.train(t, c)
	got, _ := cluster{c.Engine, 0, []int{1, 1}}.train(t, c)
	require.Equal(t, want, got)
}
