package step

import (
	"io"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// onXLA opens so many devices of XLA's plugin for CPUs. If METRIX_XLA_PLUGIN names NVIDIA's plugin, it opens at most the GPUs that exist.
func onXLA(t *testing.T, devices int) engine.Engine {
	if os.Getenv(xla.EnvPlugin) == "" {
		const folder = "../../../.gpu/xla"
		if _, err := os.Stat(folder); err != nil {
			t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
		}
		t.Setenv(xla.EnvPlugin, folder)
	}
	plugin, err := xla.Look()
	require.NoError(t, err)
	if gpus := gpudriver.Count(); plugin.Accelerates() && gpus > 0 {
		devices = min(devices, gpus)
	}
	numbers := make([]int, devices)
	for i := range numbers {
		numbers[i] = i
	}
	e, err := plugin.OpenSeveral(engine.F32, numbers...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

// Workers with several devices of XLA's plugin for CPUs take the steps of one with one device, to the bit.
func TestDevicesOfXLA(t *testing.T) {
	testenv.LongConcurrent(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	require.Equal(t, one.Description(), three.Description())

	// train takes two steps with workers that own so many shards each.
	var edit func(*Config)
	train := func(e engine.Engine, level string, counts ...int) (weights []float32) {
		c := testConfig(t, level, edit)
		c.Engine = e
		var workers sync.WaitGroup
		for rank, place := range places(t, counts...) {
			tr := open(t, c)
			workers.Go(func() {
				for i := range 2 {
					_, err := tr.Step(t.Context(), place, batch(place, 0))
					assert.NoError(t, err, "rank %d, step %d", rank, i)
				}
				s, err := tr.State()
				if assert.NoError(t, err); rank == 0 {
					weights = slices.Concat(s.Params, s.Optimizer.Block())
				}
			})
		}
		workers.Wait()
		return weights
	}
	for _, level := range []string{metrix.LevelEmbed, metrix.LevelFeature, metrix.LevelNone} {
		edit = func(c *Config) {
			switch level {
			case metrix.LevelEmbed:
				wide(bucketFloats)(c) // its way back is cut, and its gradients travel in three buckets and the head
			case metrix.LevelFeature:
				c.Loss, _ = metrix.NewForm("contrastive_euclidean", nil) // has terms that all workers count
			default:
				c.Loss, _ = metrix.NewForm("triplet", map[string]float64{"hard": 1})
				c.GradientCache, c.Memory.Size = true, 8
			}
		}
		want := train(one, level, testShards)
		require.True(t, slices.Equal(want, train(three, level, testShards)), level)
		require.True(t, slices.Equal(want, train(three, level, 1, testShards-1)), level)
	}
	edit = func(c *Config) { c.Short = true } // gradients are rounded for other workers, whether or not there are any
	require.Equal(t, train(one, metrix.LevelEmbed, testShards), train(one, metrix.LevelEmbed, 1, testShards-1), "short")
}

// wholeMemory has a replica upload the whole cross-batch memory in every step.
type wholeMemory struct{ engine.Replica }

func (w wholeMemory) Compare(c engine.Comparison) ([]engine.Value, error) {
	c.Enqueued = 0
	return w.Replica.Compare(c)
}

// The copy of the cross-batch memory on the device follows the host's while it grows, wraps around, and is overwritten.
func TestCrossBatchMemoryOnTheDevice(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, func(c *Config) { c.Engine, c.Memory.Size = onXLA(t, 1), 31 })
	train := func(whole bool) (losses []engine.Value) {
		tr, place := open(t, c), places(t, testShards)[0]
		if whole {
			tr.replica = wholeMemory{tr.replica}
		}
		for at := range run.Step(8) {
			if at == 6 {
				s, err := tr.State()
				require.NoError(t, err)
				slices.Reverse(s.Memory)
				tr.Written()
			}
			out, err := tr.Step(t.Context(), place, batch(place, at))
			require.NoError(t, err)
			losses = append(losses, out.Loss)
		}
		return losses
	}
	require.Equal(t, train(true), train(false))
}
