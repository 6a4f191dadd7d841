package step

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/metrix"
)

// pairwise is an engine whose calls come in pairs: each waits until another device is called, too.
type pairwise struct {
	engine.Engine
	meet chan struct{}
}

func (e pairwise) Open(c engine.Config) (engine.Replica, error) {
	r, err := e.Engine.Open(c)
	return &paired{Replica: r, meet: e.meet}, err
}

type paired struct {
	engine.Replica
	meet chan struct{}
}

func (r *paired) wait() {
	select {
	case r.meet <- struct{}{}:
	case <-r.meet:
	}
}

func (r *paired) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	r.wait()
	return r.Replica.Forward(x, n, opt)
}

func (r *paired) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	r.wait()
	return r.Replica.Backward(t, dOut, opt)
}

// Devices compute at the same time, at every level of mixing and with the gradient cache: otherwise the first call would
// wait for ever.
func TestDevicesComputeAtTheSameTime(t *testing.T) {
	for _, level := range []string{metrix.LevelInput, metrix.LevelFeature, metrix.LevelEmbed} {
		for _, cached := range []bool{false, true} {
			c := testConfig(t, level, func(c *Config) { c.GradientCache, c.Scratch = cached, t.TempDir() })
			e := pairwise{c.Engine, make(chan struct{})}
			c.Engine = multidevice.Of(e, e)
			place := places(t, testShards)[0]
			b := batch(place, 0)
			images, loading := b.Images, sync.Mutex{}
			var held engine.Input
			if cached {
				b.Images = func(lo, hi int) (engine.Input, error) { // all shards reuse one buffer, as in a worker's loader
					assert.True(t, loading.TryLock(), "images are loaded twice at the same time")
					defer loading.Unlock()
					x, err := images(lo, hi)
					held.Floats = append(held.Floats[:0], x.Floats...)
					return held, err
				}
			}
			_, err := open(t, c).Step(t.Context(), place, b)
			require.NoError(t, err, "%s, %v", level, cached)
		}
	}
}
