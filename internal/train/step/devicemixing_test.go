package step

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// limited is an accelerator with memory for so many forward passes, which counts the rows that it downloads.
type limited struct {
	engine.Accelerator
	passes    int
	downloads *atomic.Int64
}

func (l limited) Reserve(passes, _ int, _ int64) bool { return passes <= l.passes }

func (l limited) Download(dst []float32, x engine.DeviceRows) error {
	l.downloads.Add(1)
	return l.Accelerator.Download(dst, x)
}

// fusing is a limited accelerator that also fuses the head.
type fusing struct {
	limited
	mixpool.Device
	steps *atomic.Int64
}

func (f fusing) Fuse(s mixpool.Step) ([]engine.DeviceRows, func() ([]engine.Value, error), error) {
	f.steps.Add(1)
	s.Devices = slices.Clone(s.Devices)
	for i, d := range s.Devices {
		s.Devices[i] = d.(fusing).Accelerator
	}
	return f.Device.Fuse(s)
}

// cluster is workers that own so many shards each, on devices with memory for so many passes; with 0, rows stay on the host.
type cluster struct {
	engine engine.Engine
	passes int
	shards []int
}

// counts is what the workers of a cluster have done.
type counts struct{ forwards, loads, downloads, fused atomic.Int64 }

// countingForwards counts the forward passes through the backbone.
type countingForwards struct {
	engine.Replica
	*counts
}

func (c countingForwards) Devices() int { return engine.Devices(c.Replica) }

func (c countingForwards) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	if opt.Stages == engine.Both {
		c.forwards.Add(1)
	}
	return c.Replica.Forward(x, n, opt)
}

const testSteps = 3

// train returns the state after some steps, of which each can look at the batch of the next.
func (x cluster) train(t *testing.T, c Config) (state []float32, done *counts) {
	c.Engine, done = x.engine, &counts{}
	var workers sync.WaitGroup
	var members []run.Shards
	rings := places(t, x.shards...)
	for _, p := range rings {
		members = append(members, p.Own)
	}
	for rank, place := range rings {
		tr := open(t, c)
		place = NewPlace(place.Ring, place.Rank, members, c.Rows/c.Shards)
		tr.replica = countingForwards{tr.replica, done}
		for i, d := range tr.devices {
			tr.devices[i] = fusing{limited{d, x.passes, &done.downloads}, d.(mixpool.Device), &done.fused}
		}
		if x.passes == 0 {
			tr.devices, tr.blocks.Averages = nil, nil
		}
		batches := make([]*Batch, testSteps+1)
		for i := range testSteps {
			b := batch(place, run.Step(i))
			images := b.Images
			b.Images = func(lo, hi int) (engine.Input, error) {
				done.loads.Add(1)
				return images(lo, hi)
			}
			b.Loaded, b.Next, batches[i] = true, func() *Batch { return batches[i+1] }, b
		}
		workers.Go(func() {
			for i, b := range batches[:testSteps] {
				_, err := tr.Step(t.Context(), place, b)
				assert.NoError(t, err, "rank %d, step %d", rank, i)
				assert.True(t, x.passes == 0 || c.Mix.Hardest == 0 || tr.ahead.batch == batches[i+1], "the next batch is on the device")
			}
			s, err := tr.State()
			if assert.NoError(t, err); rank == 0 {
				state = slices.Concat(s.Blocks()...)
			}
		})
	}
	workers.Wait()
	return state, done
}

// Mixing, clipping by norm and the EMA on accelerators give the bits of mixing and averaging on the host, for any number of workers and
// devices, with and without the gradient cache. Rows come to the host only for other workers.
func TestAcceleratorsMixWithTheBitsOfTheHost(t *testing.T) {
	testenv.Long(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	for name, c := range map[string]Config{
		"feature maps": testConfig(t, metrix.LevelFeature, func(c *Config) { c.Mix.Hardest, c.Mix.Per, c.ClipNorm, c.Average = 3, "pair", 0.01, 0.9 }),
		"in bfloat16":  testConfig(t, metrix.LevelFeature, func(c *Config) { c.Mix.Wire, c.Schedule.HeadOnlyEpochs = allreduce.BFloat16, 0.2 }),
		"proxies": testConfig(t, metrix.LevelFeature, func(c *Config) {
			c.Loss, _ = metrix.NewForm("proxy_anchor", nil)
			c.Mix.Pairs, c.ClipNorm, c.ClipValue = "positive_negative", 1, 0.05
		}),
		"images":      testConfig(t, metrix.LevelInput),
		"sent images": testConfig(t, metrix.LevelInput, func(c *Config) { c.Mix.FetchImages = true }),
	} {
		t.Run(name, func(t *testing.T) {
			want, onHost := cluster{one, 0, []int{testShards}}.train(t, c)
			for _, x := range []cluster{{one, 99, []int{testShards}}, {three, 99, []int{testShards}}, {three, 99, []int{1, 3}}, {one, 2, []int{3, 1}}, {one, 99, []int{2, 2}}} {
				c.GradientCache = len(x.shards) > 1
				got, done := x.train(t, c)
				require.Equal(t, want, got, "%+v", x)
				require.EqualValues(t, testSteps*testShards, done.loads.Load(), "each shard is loaded once")
				require.Equal(t, x.passes == 99, done.forwards.Load() == onHost.forwards.Load(), "the gradient cache is skipped if there is memory")
				require.Equal(t, len(x.shards) > 1 && name != "images", done.downloads.Load() > 0)
			}
		})
	}
}

func TestRowsAreRoundedUpToFewSizes(t *testing.T) {
	var sizes []int
	for n := range 100 {
		require.GreaterOrEqual(t, paddedRows(n), n)
		sizes = append(sizes, paddedRows(n))
	}
	require.Equal(t, []int{8, 12, 16, 24, 32, 48, 64, 96, 128}, slices.Compact(sizes))
}
