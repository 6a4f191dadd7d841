package step

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/engine/onednn"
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
	c.Network, _ = model.Assemble("conv2", whole.Input, whole.Trunk, model.EmbeddingHead(whole.Features.C, 6))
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
		// xla compiles for seconds, so it takes only the cases above.
		{"within shards", small, []func(*Config){wideMaps, func(c *Config) { c.Mix.WithinShards = true }}},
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
				e, own = onXLA(t, 1), cases[:2]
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

func TestAllNegativesOnSeveralDevicesOfXLA(t *testing.T) {
	one, three := onXLA(t, 1), onXLA(t, 3)
	c := testConfig(t, metrix.LevelFeature, wideMaps, func(c *Config) { c.Mix.Hardest, c.Schedule.HeadOnlyEpochs, c.Average = 0, 0.2, 0.9 })
	want, _ := cluster{one, 0, []int{testShards}}.train(t, c)
	for _, x := range []cluster{{three, 99, []int{testShards}}, {three, 99, []int{1, 3}}} {
		got, _ := x.train(t, c)
		require.Equal(t, want, got, fmt.Sprint(x.shards))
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
