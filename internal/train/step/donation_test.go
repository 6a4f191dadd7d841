package step

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// XLA calls a buffer donated if a program may overwrite it with its result. A step that fails halfway could thus leave a device with
// destroyed weights or sums. These tests disturb the second step of a run in four ways, and compare its result with an undisturbed one:
//
//	abandonAtEachCall           the step fails at its first call of the engine, then at its second, and so on, and is repeated
//	overflow                    its gradients leave the range of exact sums, and it is repeated
//	join                        a second worker takes the state, and both make the step
//	checkpointDuringTheUpdate   the weights are read during the step, and the run resumes from them

var errAbandoned = errors.New("the step is abandoned")

// abandoning wraps a replica. Each call does its work and counts left down, and the call that reaches 0 returns errAbandoned.
type abandoning struct {
	engine.Replica
	left *atomic.Int64
}

func (a abandoning) after(err error) error {
	if a.left.Add(-1) == 0 && err == nil {
		return errAbandoned
	}
	return err
}

func (a abandoning) Devices() int { return engine.Devices(a.Replica) }

func (a abandoning) Begin(own int) error { return a.after(a.Replica.Begin(own)) }

func (a abandoning) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	t, err := a.Replica.Forward(x, n, opt)
	return t, a.after(err)
}

func (a abandoning) Compare(c engine.Comparison) ([]engine.Value, error) {
	v, err := a.Replica.Compare(c)
	return v, a.after(err)
}

func (a abandoning) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	d, err := a.Replica.Backward(t, dOut, opt)
	return d, a.after(err)
}

func (a abandoning) Reduce(part engine.Part, sum func(engine.Summands) error) error {
	return a.after(a.Replica.Reduce(part, sum))
}

// lone is a trainer with its place in a ring. Until join, it is the only worker.
type lone struct {
	*Trainer
	place *Place
}

// alone is the place of a worker that owns all shards, in a new ring.
func alone(t *testing.T, c Config) *Place {
	return NewPlace(places(t, 1)[0].Ring, 0, []run.Shards{{Count: c.Shards}}, c.Rows/c.Shards)
}

// newLone returns a worker that has made a step, so only its devices have the newest state.
func newLone(t *testing.T, c Config) lone {
	w := lone{open(t, c), alone(t, c)}
	require.NoError(t, w.step(t, 0))
	return w
}

func (w lone) step(t *testing.T, at run.Step) error {
	_, err := w.Step(t.Context(), w.place, batch(w.place, at))
	return err
}

func (w lone) state(t *testing.T) State {
	s, err := w.State()
	require.NoError(t, err)
	return s
}

// save copies the whole state, as a checkpoint does. load restores it.
func (w lone) save(t *testing.T) []float32 { return slices.Concat(w.state(t).Blocks()...) }

func (w lone) load(t *testing.T, saved []float32) {
	for _, block := range w.state(t).Blocks() {
		saved = saved[copy(block, saved):]
	}
	w.Written()
}

// The engine xla overwrites its sums and its state in place. Whatever happens around the second step, it has the same result.
func TestDonatedBuffersOnXLA(t *testing.T) {
	testenv.LongConcurrent(t)
	one, two := onXLA(t, 1), onXLA(t, 2)
	small := func(c *Config) {
		c.Average = 0.9
		patches := &model.Conv{Name: "conv", In: 3, Out: 8, Kernel: testSide, Stride: testSide}
		c.Network, _ = model.Assemble("small", c.Network.Input, []model.Layer{patches}, model.EmbeddingHead(8, 6))
	}
	for name, edit := range map[string]func(*Config){
		"one shard":        func(c *Config) { c.Engine, c.Shards, c.GradientCache = one, 1, true },
		"fused":            func(c *Config) { c.Engine = two },
		"gradient cache":   func(c *Config) { c.Engine, c.GradientCache = two, true },
		"through the host": func(c *Config) { c.Engine, c.GradientCache, c.Short = two, true, true },
	} {
		c := testConfig(t, metrix.LevelNone, small, edit)
		w := newLone(t, c)
		require.NoError(t, w.step(t, 1))
		want := w.save(t)
		for event, happen := range map[string]func(*testing.T, lone){
			"abandoned": abandonAtEachCall, "overflow": overflow, "join": join, "checkpoint": checkpointDuringTheUpdate,
		} {
			if event == "join" && c.Shards == 1 || event == "overflow" && name == "fused" { // see TestAFusedStepDivergesLater
				continue
			}
			t.Run(name+", "+event, func(t *testing.T) {
				w := newLone(t, c)
				happen(t, w)
				require.Equal(t, want, w.save(t))
			})
		}
	}
}

func abandonAtEachCall(t *testing.T, w lone) {
	left := new(atomic.Int64)
	w.replica = abandoning{w.replica, left}
	for calls := int64(1); calls < 100; calls++ {
		left.Store(calls)
		err := w.step(t, 1)
		if err == nil {
			require.Greater(t, calls, int64(5))
			return
		}
		require.ErrorIs(t, err, errAbandoned)
		w.place = alone(t, w.cfg) // the ring of the next generation
	}
	t.Fatal("the step has no end")
}

// amplifying wraps a replica, and gives its backbone a gradient of 1e20, which is beyond the range of exact sums.
type amplifying struct {
	engine.Replica
	maps int // floats of a shard's feature maps
}

func (a amplifying) Devices() int { return engine.Devices(a.Replica) }

func (a amplifying) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	if _, err := a.Replica.Backward(t, dOut, engine.Backward{Stages: engine.HeadOnly, Whole: true}); err != nil {
		return nil, err
	}
	opt.Stages = engine.BackboneOnly
	return a.Replica.Backward(t, slices.Repeat([]float32{1e20}, a.maps), opt)
}

func overflow(t *testing.T, w lone) {
	sound := w.replica
	w.replica = amplifying{sound, w.place.shardRows * w.cfg.Network.Features.Size()}
	require.ErrorIs(t, w.step(t, 1), ErrDiverged)
	w.replica = sound
	require.NoError(t, w.step(t, 1))
}

func join(t *testing.T, w lone) {
	both := places(t, 3, 1)
	w.place = both[0]
	newcomer := lone{open(t, w.cfg), both[1]}
	newcomer.load(t, w.save(t))
	var other errgroup.Group
	other.Go(func() error { return newcomer.step(t, 1) })
	require.NoError(t, errors.Join(w.step(t, 1), other.Wait()))
	require.Equal(t, w.save(t), newcomer.save(t))
}

// checkpointDuringTheUpdate reads the host's weights while a device updates its uploaded copy of them, and resumes from what it has read.
func checkpointDuringTheUpdate(t *testing.T, w lone) {
	saved, weights := w.save(t), w.state(t).Params
	w.Written()
	var update errgroup.Group
	update.Go(func() error { return w.step(t, 1) })
	during := slices.Clone(weights)
	require.NoError(t, update.Wait())
	require.NoError(t, w.step(t, 2), "which waits for that update")
	require.Equal(t, saved[:len(weights)], during)
	require.Equal(t, during, weights)
	w.load(t, saved)
	require.NoError(t, w.step(t, 1))
}
