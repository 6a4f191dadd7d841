package step

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
)

// The gradient of a whole step, all parts together, against differences of the loss along random
// directions of the backbone, the head and the proxies: at every level mixed examples give gradients to
// both partners.
func TestStepGradientAgainstDifferences(t *testing.T) {
	proxies := func(c *Config) { c.Loss, _ = metrix.NewForm("proxy_anchor", nil) }
	cut := func(c *Config) {
		c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 8, Cut: "conv2"})
	}
	for name, c := range map[string]Config{
		"embed":              testConfig(t, metrix.LevelEmbed),
		"input":              testConfig(t, metrix.LevelInput),
		"feature":            testConfig(t, metrix.LevelFeature),
		"feature, cut":       testConfig(t, metrix.LevelFeature, cut),
		"feature, proxy":     testConfig(t, metrix.LevelFeature, proxies),
		"embed, per class":   testConfig(t, metrix.LevelEmbed, drawPerClass),
		"input, per class":   testConfig(t, metrix.LevelInput, drawPerClass),
		"feature, per class": testConfig(t, metrix.LevelFeature, drawPerClass),
		"tokens":             testConfig(t, metrix.LevelFeature, transformer),
	} {
		t.Run(name, func(t *testing.T) {
			c.Mix.Weight = 2 // heavy, smooth mixing: if a partner's part were missing, it would show
			if c.Mix.Level == metrix.LevelFeature {
				c.Mix.Hardest = 2
			}
			tr, place := open(t, c), places(t, testShards)[0]
			b := tr.blocks
			loss := func() float64 {
				s := tr.newStep(place, batch(place, 0))
				defer s.release()
				out, err := s.gradient(t.Context())
				require.NoError(t, err)
				return out.Loss.Total()
			}
			loss()
			grad := append([]float32(nil), b.Sums[:len(b.Weights)]...)
			at := append([]float32(nil), b.Weights...)
			for where, p := range map[string]engine.Part{"trunk": b.Backbone, "head": b.Head, "proxies": b.Proxies} {
				if p.Len() == 0 {
					continue
				}
				// Along the gradient itself the slope is its length; a random part makes the direction general.
				dir := make([]float64, p.Len())
				r := random.Of(1, random.Test, uint64(p.Lo))
				var norm, want float64
				for i := range dir {
					norm += float64(grad[p.Lo+i]) * float64(grad[p.Lo+i])
				}
				norm = math.Sqrt(norm)
				for i := range dir {
					dir[i] = float64(grad[p.Lo+i])/norm + 0.3*r.Norm()/math.Sqrt(float64(len(dir)))
					want += dir[i] * float64(grad[p.Lo+i])
				}
				move := func(step float64) float64 {
					for i, d := range dir {
						b.Weights[p.Lo+i] = at[p.Lo+i] + float32(step*d)
					}
					b.Version++
					v := loss()
					copy(b.Weights, at)
					b.Version++
					return v
				}
				eps := 1e-4 // below what makes other negatives the hardest
				if c.Mix.Hardest == 0 && where == "head" {
					eps = 1e-3 // nothing is mined, and a small slope needs more than the rounding of the loss
				}
				slope := (move(eps) - move(-eps)) / (2 * eps)
				require.InEpsilon(t, want, slope, 0.005, where)
			}
		})
	}
}

// Steps have the same bits for any number of workers, with and without the gradient cache, with maps and
// gradients that travel rounded, and where the replica keeps weights apart.
func TestSameStepsWhoeverOwnsWhat(t *testing.T) {
	train := func(c Config, counts ...int) (State, []Outcome) {
		var state State
		outcomes := make([]Outcome, 3)
		var workers sync.WaitGroup
		for rank, place := range places(t, counts...) {
			tr := open(t, c)
			workers.Go(func() {
				for i := range outcomes {
					out, err := tr.Step(t.Context(), place, batch(place, run.Step(i)))
					if rank == 0 && err == nil {
						outcomes[i] = out
					}
					if err != nil {
						t.Errorf("rank %d, step %d: %v", rank, i, err)
						return
					}
				}
				if s, err := tr.State(); rank == 0 && err == nil {
					state = s
				}
			})
		}
		workers.Wait()
		return state, outcomes
	}
	quick := regexp.MustCompile(`/(\w+_per_class|input_of_tokens|feature,_all_negatives|embed,_averages_of_all)$`)
	check := func(t *testing.T, c Config) {
		if !quick.MatchString(t.Name()) {
			testenv.Long(t)
		}
		want, losses := train(c, testShards)
		cached := c
		cached.GradientCache, cached.Scratch, cached.Mix.FetchImages = true, t.TempDir(), true
		apart := c
		apart.Engine = newApart(c.Engine)
		two, three, cachedTwo := c, c, cached
		two.Engine = multidevice.Of(c.Engine, c.Engine)
		three.Engine = multidevice.Of(c.Engine, c.Engine, c.Engine)
		cachedTwo.Engine = two.Engine
		for i, other := range []struct {
			Config
			shards []int // number of shards of each worker
		}{
			{c, []int{1, 2, 1}}, {cached, []int{1, 2, 1}}, {apart, []int{1, 2, 1}},
			{two, []int{testShards}}, {three, []int{testShards}}, {two, []int{1, testShards - 1}}, {cachedTwo, []int{2, 2}},
		} {
			got, gotLosses := train(other.Config, other.shards...)
			require.True(t, slices.EqualFunc(want.Blocks(), got.Blocks(), slices.Equal), "the state differs in setting %d", i)
			for k := range losses {
				require.Equal(t, losses[k].Loss, gotLosses[k].Loss)
			}
		}
	}
	t.Run("a large head", func(t *testing.T) {
		check(t, testConfig(t, metrix.LevelEmbed, func(c *Config) { // is summed before the backbone
			c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 5000, Width: 8})
		}))
	})
	for _, level := range []string{metrix.LevelInput, metrix.LevelFeature, metrix.LevelEmbed} {
		t.Run(level+" per class", func(t *testing.T) { check(t, testConfig(t, level, drawPerClass)) })
		for _, wire := range []allreduce.Wire{allreduce.Float32, allreduce.BFloat16} {
			t.Run(fmt.Sprint(level, wire), func(t *testing.T) {
				check(t, testConfig(t, level, func(c *Config) { c.Mix.Wire, c.Short = wire, wire == allreduce.BFloat16 }))
			})
		}
		t.Run(level+" on a frozen trunk", func(t *testing.T) { check(t, testConfig(t, level, frozen("1", "2", "3", "4"))) })
		t.Run(level+" behind frozen layers", func(t *testing.T) { check(t, testConfig(t, level, frozen("1", "2"))) })
		t.Run(level+" of tokens", func(t *testing.T) { check(t, testConfig(t, level, transformer)) })
	}
	all := func(c *Config) { c.Mix.Hardest = 0 }
	live := frozen() // batch norm, and nothing that stands still
	proxies := func(c *Config) { c.Loss, _ = metrix.NewForm("proxy_anchor", nil) }
	for name, edits := range map[string][]func(c *Config){
		"input, live norm":                       {live},
		"feature, live norm, proxies":            {live, proxies},
		"input, still norm, proxies":             {live, proxies, func(c *Config) { c.Frozen = true }},
		"embed, averages of all":                 {live, proxies, func(c *Config) { c.Average = 0.8 }},
		"none, several proxies of a class":       {func(c *Config) { c.Loss, _ = metrix.NewForm("subcenter_arcface", nil) }},
		"embed, lambda per pair":                 {func(c *Config) { c.Mix.Per, c.Mix.Hardest = "pair", 3 }},
		"feature, all negatives":                 {all},
		"feature, all, rounded, lambda per pair": {all, live, func(c *Config) { c.Mix.Wire, c.Short, c.Mix.Per = allreduce.BFloat16, true, "pair" }},
		"feature, all, proxies, first the head":  {all, proxies, func(c *Config) { c.Schedule.HeadOnlyEpochs, c.PerEpoch = 1, 2 }},
		"feature, all, frozen trunk":             {all, frozen("1", "2", "3", "4")},
		"input, first the head with live norm":   {liveHeadOnly},
		"feature, 2 maps":                        {func(c *Config) { c.Mix.Hardest, c.Mix.Wire = 2, allreduce.BFloat16 }},
		"embed, short memory":                    {func(c *Config) { c.Memory.Size, c.Mix.Memory = 5, true }},
		"random, odd memory":                     {func(c *Config) { c.Memory.Size, c.Mix.Memory = 31, true }},
		"embed, long memory, read late":          {func(c *Config) { c.Memory = Memory{Size: 500, Start: 2} }},
		"embed, orthonormal head, clipped":       {func(c *Config) { c.Orthogonal, c.ClipNorm = true, 0.1 }},
		"feature, SGD, first the head":           {func(c *Config) { c.Optimizer.Name, c.Schedule.HeadOnlyEpochs, c.PerEpoch = "sgd", 1, 2 }},
	} {
		level, _, _ := strings.Cut(name, ",")
		t.Run(name, func(t *testing.T) { check(t, testConfig(t, level, edits...)) })
	}
}

// The running statistics of batch norm are the mean over the forwards through it. Mixed feature maps do
// not pass it, so they leave the statistics as they are without mixing; so do mixed embeddings. Mixed
// images do pass it.
func TestMixedMapsLeaveTheStatisticsAlone(t *testing.T) {
	statistics := func(level string) []float32 {
		tr := open(t, testConfig(t, level, func(c *Config) {
			c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 8, Norm: "batch"})
		}))
		place := places(t, testShards)[0]
		_, err := tr.Step(t.Context(), place, batch(place, 0))
		require.NoError(t, err)
		now, err := tr.State()
		require.NoError(t, err)
		return now.Buffers
	}
	want := statistics(metrix.LevelNone)
	require.NotEmpty(t, want)
	require.Equal(t, want, statistics(metrix.LevelEmbed))
	require.Equal(t, want, statistics(metrix.LevelFeature))
	require.NotEqual(t, want, statistics(metrix.LevelInput))
}

// Rows travel a few at a time, and each arrives at its place.
func TestWindow(t *testing.T) {
	list := []int32{1, 2, 3, 4, 5}
	require.Equal(t, []int32{1, 2}, window(list, 0, 2))
	require.Equal(t, []int32{5}, window(list, 4, 2))
	require.Empty(t, window(list, 6, 2))
}

// A parameter whose rate is 0 keeps its bits, and the others move by theirs.
func TestRates(t *testing.T) {
	for _, name := range optim.Names() {
		tr := open(t, testConfig(t, metrix.LevelNone, func(c *Config) {
			c.Optimizer.Name, c.Decay = name, 0.1
			c.Rate = func(p model.Param) float64 { return map[string]float64{"conv1.weight": 0, "conv2.weight": 0.5}[p.Name] }
		}))
		before := slices.Clone(tr.blocks.Weights)
		place := places(t, testShards)[0]
		_, err := tr.Step(t.Context(), place, batch(place, 0))
		require.NoError(t, err)
		now, err := tr.State()
		require.NoError(t, err)
		for _, p := range tr.cfg.Network.Params {
			moved := !slices.Equal(p.Slice(before), p.Slice(now.Params))
			require.Equal(t, p.Name == "conv2.weight", moved, "%s: %s", name, p.Name)
		}
	}
}
