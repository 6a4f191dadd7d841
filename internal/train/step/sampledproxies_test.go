package step

import (
	"context"
	"io"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/semi"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// sampledConfig has 40 classes, of which a step takes 9.
func sampledConfig(t *testing.T, e engine.Engine, form, level string, edit ...func(*Config)) Config {
	t.Helper()
	c := testConfig(t, level, edit...)
	c.Engine, c.Classes, c.SampledClasses = e, 40, 9
	c.Loss, _ = metrix.NewForm(form, nil)
	return c
}

// scattered is a batch whose classes change from step to step.
func scattered(place *Place, at run.Step) *Batch {
	b := batch(place, at)
	for i, class := range b.Labels {
		b.Labels[i] = (11*class + 22*int32(at) + 3) % 40
	}
	return b
}

// onEngines runs a test on the reference engine and on XLA's plugin for the CPU.
func onEngines(t *testing.T, test func(t *testing.T, e engine.Engine)) {
	t.Run("gorgonia", func(t *testing.T) { test(t, gorgonia.New()) })
	t.Run("xla", func(t *testing.T) {
		if os.Getenv(xla.EnvPlugin) == "" {
			if _, err := os.Stat("../../../.gpu/xla"); err != nil {
				t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
			}
			t.Setenv(xla.EnvPlugin, "../../../.gpu/xla")
		}
		plugin, err := xla.Look()
		require.NoError(t, err)
		e, err := plugin.OpenSeveral(engine.F32, 0)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
		test(t, e)
	})
}

// partialFC is the cross-entropy of sub-center ArcFace over some classes, as the papers write it, in float64.
func partialFC(proxies []float64, rows []float32, labels, classes []int32, centers int, scale float64, margin func(int32) float64) (loss float64) {
	dim := len(rows) / len(labels)
	for i, label := range labels {
		var sum, own float64
		for _, class := range classes {
			cos := -1.0
			for k := range centers {
				var dot, norm float64
				for j, w := range proxies[(int(class)*centers+k)*dim:][:dim] {
					dot, norm = dot+w*float64(rows[i*dim+j]), norm+w*w
				}
				cos = max(cos, dot/math.Sqrt(norm))
			}
			if class == label {
				cos = math.Cos(math.Acos(cos) + margin(class))
				own = scale * cos
			}
			sum += math.Exp(scale * cos)
		}
		loss += (math.Log(sum) - own) / float64(len(labels))
	}
	return loss
}

// Losses and proxies of several steps against a reference that differentiates numerically, and applies SGD with momentum and
// weight decay to the sampled rows alone.
func TestSampledProxiesAgainstAReference(t *testing.T) {
	const centers, scale, rate, decay, h = 2, 8, 0.05, 0.1, 1e-6
	onEngines(t, func(t *testing.T, e engine.Engine) {
		c := sampledConfig(t, e, "arcface", metrix.LevelNone)
		c.Loss, _ = metrix.NewForm("subcenter_arcface", map[string]float64{"centers": centers, "scale": scale, "margin": 0.4, "margin_spread": 0.3})
		sizes := make([]int, c.Classes)
		for i := range sizes {
			sizes[i] = 1 + i
		}
		c.Loss.Fit(sizes)
		c.Optimizer.Name, c.Schedule.Base, c.Decay, c.LossShards = "sgd", rate, decay, 3
		tr, place := open(t, c), places(t, testShards)[0]
		width := centers * tr.dim
		want, momentum := make([]float64, c.Classes*width), make([]float64, c.Classes*width)
		for i, w := range tr.proxies() {
			want[i] = float64(w)
		}
		worst := 0.0
		for at := range run.Step(4) {
			b := scattered(place, at)
			out, err := tr.Step(t.Context(), place, b)
			require.NoError(t, err)
			classes, was := sampler.SampleClasses(c.Seed, at, b.Labels, c.Classes, c.SampledClasses), slices.Clone(want)
			loss := func(i int, by float64) float64 {
				moved := slices.Clone(was)
				moved[i] += by
				return partialFC(moved, tr.rows, b.Labels, classes, centers, scale, c.Loss.Margin)
			}
			require.InEpsilon(t, loss(0, 0), out.Loss.Total(), 1e-5)
			for i := range want {
				if slices.Contains(classes, int32(i/width)) {
					momentum[i] = c.Optimizer.Momentum*momentum[i] + (loss(i, h)-loss(i, -h))/(2*h) + decay*was[i]
					want[i] -= rate * momentum[i]
				}
			}
			s, err := tr.State()
			require.NoError(t, err)
			for i, w := range want {
				worst = max(worst, math.Abs(w-float64(s.Proxies[i])), math.Abs(momentum[i]-float64(s.ProxyState[i])))
			}
		}
		t.Logf("largest difference: %.1e", worst)
		require.Less(t, worst, 1e-4)
	})
}

func TestSampledProxiesWithUnlabelledImages(t *testing.T) {
	const scale, margin, unlabelled = 8, 0.4, 2
	onEngines(t, func(t *testing.T, e engine.Engine) {
		c := sampledConfig(t, e, "arcface", metrix.LevelNone)
		c.Loss, _ = metrix.NewForm("arcface", map[string]float64{"scale": scale, "margin": margin})
		c.Semi = &Semi{Config: semi.Config{Neighbors: 2, Damping: 0.5, Form: semi.Margin, Margin: 0.2}, Weight: 1}
		tr, place := open(t, c), places(t, testShards)[0]
		var proxies []float64
		for _, w := range tr.proxies() {
			proxies = append(proxies, float64(w))
		}
		b := scattered(place, 0)
		for i := range unlabelled {
			b.Labels[i] = -1
		}
		out, err := tr.Step(t.Context(), place, b)
		require.NoError(t, err)
		classes := sampler.SampleClasses(c.Seed, 0, b.Labels, c.Classes, c.SampledClasses)
		want := partialFC(proxies, tr.rows[unlabelled*tr.dim:], b.Labels[unlabelled:], classes, 1, scale, func(int32) float64 { return margin })
		require.InEpsilon(t, want, out.Loss.Clean, 1e-5)
	})
}

// trainSampled takes steps [first, end) from a state, or from the beginning, and returns the state of rank 0.
func trainSampled(t *testing.T, c Config, from [][]float32, first, end run.Step, counts ...int) (state [][]float32) {
	t.Helper()
	var workers sync.WaitGroup
	for rank, place := range places(t, counts...) {
		tr := open(t, c)
		s, err := tr.State()
		require.NoError(t, err)
		for i, block := range from {
			copy(s.Blocks()[i], block)
		}
		tr.Written()
		workers.Go(func() {
			for at := first; at < end; at++ {
				_, err := tr.Step(t.Context(), place, scattered(place, at))
				assert.NoError(t, err)
			}
			if counts[0] < testShards { // a step that is given up leaves no trace
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				_, err := tr.Step(ended, place, scattered(place, end))
				assert.Error(t, err)
			}
			if s, err := tr.State(); assert.NoError(t, err) && rank == 0 {
				state = s.Blocks()
			}
		})
	}
	workers.Wait()
	return state
}

func TestSampledProxiesHaveTheSameBitsForAnyWorkers(t *testing.T) {
	testenv.Long(t)
	onEngines(t, func(t *testing.T, e engine.Engine) {
		configs := map[string]Config{
			"mixed proxies": sampledConfig(t, e, "arcface", metrix.LevelEmbed, func(c *Config) {
				c.Mix.Per, c.LossShards, c.Average, c.ClipNorm = "pair", 2, 0.8, 0.1
			}),
			"proxies as anchors": sampledConfig(t, e, "proxy_anchor", metrix.LevelFeature, func(c *Config) { c.Memory.Size, c.Short = 20, true }),
		}
		for name, c := range configs {
			want := trainSampled(t, c, nil, 0, 3, testShards)
			require.Equal(t, want, trainSampled(t, c, trainSampled(t, c, nil, 0, 2, 1, 2, 1), 2, 3, 3, 1), name)
			if e.Name() != "xla" {
				c.Engine = multidevice.Of(e, e)
				require.Equal(t, want, trainSampled(t, c, nil, 0, 3, testShards), name)
			}
		}
	})
}

// polled ends after it has been asked so many times.
type polled struct {
	context.Context
	left *atomic.Int64
}

func (p polled) Err() error {
	if p.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

// The watchdog counts how often the context is polled.
func TestALongLossIsProgressAndCanBeCancelled(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, func(c *Config) { c.Classes, c.LossShards = 20_000, 1 })
	c.Loss, _ = metrix.NewForm("arcface", nil)
	tr, place, phase := open(t, c), places(t, testShards)[0], ""
	tr.cfg.Phase = func(name string) { phase = name }
	ctx := polled{t.Context(), new(atomic.Int64)}
	ctx.left.Store(400)
	_, err := tr.Step(ctx, place, batch(place, 0))
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, "mix", phase, "the last phase that ended")
}
