package step

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// scaledSteps are enough to scale two steps.
const scaledSteps = 5

// trainApart trains with workers on machines of their own, which own so many shards each. It returns the weights and the
// optimizer's state, and the bytes that rank 0 has sent in the last step.
func trainApart(t *testing.T, c Config, steps run.Step, counts ...int) (state []float32, sent int64) {
	var workers errgroup.Group
	for rank, place := range placesWith(t, func(rc *allreduce.Config, inner allreduce.Transport) allreduce.Transport {
		rc.Apart = true
		return inner
	}, counts...) {
		tr, ring := open(t, c), place.Ring.(*allreduce.Ring)
		workers.Go(func() error {
			var before int64
			for at := range steps {
				before = ring.Stats().BytesSent
				if _, err := tr.Step(t.Context(), place, batch(place, at)); err != nil {
					return err
				}
			}
			s, err := tr.State()
			if rank == 0 {
				state, sent = slices.Concat(s.Blocks()...), ring.Stats().BytesSent-before
			}
			return err
		})
	}
	require.NoError(t, workers.Wait())
	return state, sent
}

func scaled(c *Config) { c.Scaled = true }

// wide makes a backbone of a little more than so many weights, and a head that is summed early. On the engine xla, its backward pass has
// several programs, whose gradients do not begin with a block of exact.AddRounded. Linear layers take the least work for a weight.
func wide(weights int) func(*Config) {
	return func(c *Config) {
		const hidden = 301
		features := weights / hidden
		c.Network, _ = model.Assemble("wide", c.Network.Input, []model.Layer{
			&model.Conv{Name: "conv1", In: 3, Out: 5, Kernel: testSide / 2, Stride: testSide / 2, Bias: true},
			&model.Conv{Name: "conv2", In: 5, Out: 7, Kernel: 2, Stride: 2, Bias: true},
			&model.Linear{Name: "fc1", In: 7, Out: hidden, Bias: true}, &model.ReLU{},
			&model.Linear{Name: "fc2", In: hidden, Out: features, Bias: true},
		}, model.EmbeddingHead(features, fewFloats/features+1))
	}
}

// scaledCases are edits of a Config with Scaled.
func scaledCases(t *testing.T) map[string]func(*Config) {
	return map[string]func(*Config){
		"proxies, clipped": func(c *Config) {
			c.Loss, _ = metrix.NewForm("proxy_anchor", nil)
			c.ClipValue, c.ClipNorm = 0.01, 0.5
		},
		"frozen layers": frozen("conv1", "conv3"),
		"head first, orthogonal": func(c *Config) {
			c.PerEpoch, c.Schedule.HeadOnlyEpochs, c.Schedule.Epochs, c.Orthogonal = 1, 1, scaledSteps, true
		},
		"sampled proxies": func(c *Config) {
			withLoss(t, "arcface")(c)
			c.SampledClasses = 5
		},
	}
}

func TestScaledGradientsDoNotDependOnTheWorkers(t *testing.T) {
	for name, edit := range scaledCases(t) {
		c := testConfig(t, metrix.LevelNone, scaled, edit)
		want, _ := trainApart(t, c, scaledSteps, testShards)
		got, _ := trainApart(t, c, scaledSteps, 1, 2, 1)
		require.Equal(t, want, got, name)
		c.Engine = multidevice.Of(c.Engine, c.Engine)
		got, _ = trainApart(t, c, scaledSteps, 3, 1)
		require.Equal(t, want, got, "%s, on two devices", name)
	}
}

func TestScaledGradientsOnXLA(t *testing.T) {
	testenv.Long(t)
	one, two := onXLA(t, 1), onXLA(t, 2)
	all := scaledCases(t)
	cases := map[string]func(*Config){
		"head first, orthogonal": all["head first, orthogonal"],
		"wide, partly frozen, proxies, clipped": func(c *Config) {
			frozen("conv2")(c)
			wide(lastFloats)(c) // two buckets
			all["proxies, clipped"](c)
		},
	}
	for name, edit := range cases {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t, metrix.LevelNone, scaled, edit)
			c.Engine = one
			want, _ := trainApart(t, c, scaledSteps, testShards)
			got, _ := trainApart(t, c, scaledSteps, 1, 3)
			require.True(t, slices.Equal(want, got), "a worker with one shard")
			c.Engine = two
			got, _ = trainApart(t, c, scaledSteps, 2, 2)
			require.True(t, slices.Equal(want, got), "workers with two devices")
		})
	}
}

// The first scaled update is nearly the same as with 16-bit gradients, on the host and on a device, and its step sends a byte for
// each weight.
func TestAScaledUpdate(t *testing.T) {
	check := func(t *testing.T, e engine.Engine) {
		c := testConfig(t, metrix.LevelNone, func(c *Config) { c.Engine, c.Short = e, true })
		c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 16})
		n := c.Network.NumParams()
		before, _ := trainApart(t, c, 3, 2, 2)
		want, _ := trainApart(t, c, 4, 2, 2)
		c.Scaled = true
		got, sent := trainApart(t, c, 4, 2, 2)
		var update, deviation float64
		for i := range n {
			update += math.Pow(float64(want[i]-before[i]), 2)
			deviation += math.Pow(float64(got[i]-want[i]), 2)
		}
		require.Positive(t, deviation)
		require.Less(t, math.Sqrt(deviation/update), 0.05)
		require.Less(t, float64(sent)/float64(n), 1.1)
	}
	t.Run("host", func(t *testing.T) { check(t, testConfig(t, metrix.LevelNone).Engine) })
	t.Run("XLA", func(t *testing.T) {
		testenv.Long(t)
		check(t, onXLA(t, 1))
	})
}

// Clipping by the norm shrinks Adam's second moment, but not the gradients that travel.
func TestClippingDoesNotInflateScaledGradients(t *testing.T) {
	check := func(t *testing.T, e engine.Engine) {
		c := testConfig(t, metrix.LevelNone, scaled, func(c *Config) { c.Engine = e })
		c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 16})
		_, unclipped := trainApart(t, c, scaledSteps, 2, 2)
		c.ClipNorm = 1e-3
		_, sent := trainApart(t, c, scaledSteps, 2, 2)
		require.Less(t, float64(sent)/float64(unclipped), 1.1)
	}
	t.Run("host", func(t *testing.T) { check(t, testConfig(t, metrix.LevelNone).Engine) })
	t.Run("XLA", func(t *testing.T) {
		testenv.Long(t)
		check(t, onXLA(t, 1))
	})
}

func TestScaledGradientsAreRefusedWhereTheyCannotBe(t *testing.T) {
	_, err := New(testConfig(t, metrix.LevelNone, scaled, func(c *Config) { c.Optimizer.Name = "sgd" }))
	require.ErrorContains(t, err, "which the optimizer sgd lacks")
	_, err = New(testConfig(t, metrix.LevelNone, scaled, func(c *Config) { c.Engine = counting{Engine: c.Engine} }))
	require.ErrorContains(t, err, "cannot send gradients as one byte")
}

// Frozen weights between trained ones, as between LoRA's adapters, do not travel if they are many.
func TestBucketsLeaveFrozenWeightsOut(t *testing.T) {
	const million = 1 << 20
	r := reduction{
		place: &Place{World: 2}, training: new(engine.Training),
		blocks:  &engine.Blocks{Layout: engine.Layout{Backbone: engine.Part{Hi: 3*million + 100}}, Sums: make([]float32, fewFloats+1)},
		trained: []engine.Part{{Lo: 300, Hi: 400}, {Lo: 1000, Hi: 1100}, {Lo: 2*million - 10, Hi: 3*million + 90}},
	}
	want := []engine.Part{{Lo: 2 * million, Hi: 3*million + 100}, {Lo: 2*million - 256, Hi: 2 * million}, {Lo: 256, Hi: 1280}}
	require.Equal(t, want, r.earlyBuckets())
}
