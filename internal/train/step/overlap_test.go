package step

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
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

// overlapping is workers that sum their gradients in one of the ways that a ring has.
type overlapping struct {
	engine engine.Engine
	apart  bool
	shards []int
}

func (x overlapping) places(t *testing.T) []*Place {
	return placesWith(t, func(rc *allreduce.Config, inner allreduce.Transport) allreduce.Transport {
		rc.Apart = x.apart
		return inner
	}, x.shards...)
}

// train returns the state of the last rank after three steps, with their losses.
func (x overlapping) train(t *testing.T, c Config) (state []float32) {
	c.Engine = x.engine
	var workers errgroup.Group
	for rank, place := range x.places(t) {
		tr := open(t, c)
		workers.Go(func() error {
			var losses []float32
			for at := range run.Step(3) {
				out, err := tr.Step(t.Context(), place, batch(place, at))
				if err != nil {
					return err
				}
				losses = append(losses, float32(out.Loss.Total()))
			}
			s, err := tr.State()
			if rank == len(x.shards)-1 {
				state = append(slices.Concat(s.Blocks()...), losses...)
			}
			return err
		})
	}
	require.NoError(t, workers.Wait())
	return state
}

// threeBuckets makes a backbone whose trained layers lie so far apart that each is a bucket, and a piece of the sums that return to a device.
func threeBuckets(c *Config) {
	const wide = 19001
	frozenPair := func(name string) []model.Layer {
		return []model.Layer{&model.Linear{Name: name + ".in", In: 4, Out: wide}, &model.Linear{Name: name + ".out", In: wide, Out: 4}}
	}
	c.Network, _ = model.Assemble("islands", c.Network.Input, slices.Concat(
		[]model.Layer{&model.Conv{Name: "frozen", In: 3, Out: 4, Kernel: testSide, Stride: testSide}, &model.BatchNorm{Name: "norm", Channels: 4}},
		frozenPair("frozen1"),
		[]model.Layer{&model.Linear{Name: "fc1", In: 4, Out: 7, Bias: true}, &model.Linear{Name: "fc2", In: 7, Out: 4, Bias: true}},
		frozenPair("frozen2"),
		[]model.Layer{&model.Linear{Name: "fc3", In: 4, Out: 101, Bias: true}},
	), model.EmbeddingHead(101, 5))
	c.Rate = func(p model.Param) float64 {
		if strings.HasPrefix(p.Name, "frozen") {
			return 0
		}
		return 1
	}
}

func wires() map[string]func(*Config) {
	return map[string]func(*Config){"exact": func(*Config) {}, "short": func(c *Config) { c.Short = true }, "byte": scaled}
}

func TestSummingEarlyChangesNoBit(t *testing.T) {
	for name, wire := range wires() {
		c := testConfig(t, metrix.LevelNone, frozen(), withLoss(t, "proxy_anchor"), wire)
		c.Classes = fewFloats / 5 // with fewer sums, all would be sent at once
		want := overlapping{c.Engine, false, []int{testShards}}.train(t, c)
		for _, x := range []overlapping{{c.Engine, false, []int{3, 1}}, {multidevice.Of(c.Engine, c.Engine), true, []int{2, 2}}} {
			require.True(t, slices.Equal(want, x.train(t, c)), "%s: %+v", name, x)
		}
	}
}

// Devices that get their sums in pieces make the update of a worker without others.
func TestSumsReturnToXLAInPieces(t *testing.T) {
	testenv.Long(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	for name, wire := range wires() {
		if name == "short" { // returns floats, as exact does
			continue
		}
		c := testConfig(t, metrix.LevelNone, threeBuckets, withLoss(t, "proxy_anchor"), wire)
		want := overlapping{one, false, []int{testShards}}.train(t, c)
		for _, x := range []overlapping{{one, false, []int{3, 1}}, {three, true, []int{1, 3}}} {
			require.True(t, slices.Equal(want, x.train(t, c)), "%s: %+v", name, x)
		}
	}
}

func TestNothingIsSummedAfterTheLastBucket(t *testing.T) {
	layout := engine.Layout{Backbone: engine.Part{Hi: bucketFloats}}
	layout.Head = engine.Part{Lo: layout.Backbone.Hi, Hi: layout.Backbone.Hi + 10}
	layout.Proxies = engine.Part{Lo: layout.Head.Hi, Hi: layout.Head.Hi + 20}
	layout.Extra = engine.Part{Lo: layout.Proxies.Hi, Hi: layout.Proxies.Hi + 3}
	r := reduction{
		replica: open(t, testConfig(t, metrix.LevelNone)).replica, place: &Place{World: 2}, training: new(engine.Training),
		blocks: &engine.Blocks{Layout: layout, Sums: make([]float32, layout.Extra.Hi)}, trained: []engine.Part{layout.Backbone},
	}
	upper, first := engine.Part{Lo: lastFloats, Hi: bucketFloats}, engine.Part{Hi: lastFloats}
	require.Equal(t, []engine.Part{{Lo: layout.Head.Lo, Hi: layout.Proxies.Hi}, upper, layout.Extra, first}, r.earlyBuckets())
	require.NoError(t, r.reduceRest(t.Context()), "which has no ring to use")
}

// Workers whose fused loss gets embeddings that are not finite all say so, also those without a shard of the loss.
func TestAllWorkersOnXLASeeBrokenEmbeddings(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, withLoss(t, "arcface"), func(c *Config) { c.Engine, c.LossShards = onXLA(t, 1), 1 })
	var workers errgroup.Group
	for _, place := range places(t, 2, 2) {
		tr := open(t, c)
		state, err := tr.State()
		require.NoError(t, err)
		tr.blocks.Head.Of(state.Params)[0] = float32(math.NaN())
		tr.Written()
		workers.Go(func() error {
			_, err := tr.Step(t.Context(), place, batch(place, 0))
			assert.ErrorIs(t, err, ErrDiverged, "rank %d", place.Rank)
			return nil
		})
	}
	require.NoError(t, workers.Wait())
}

func TestABucketWaitsForItsLastWeight(t *testing.T) {
	backbone := engine.Part{Hi: 10}
	for lo, want := range map[int]error{0: nil, 1: errBackwardFailed} {
		r := &reduction{blocks: &engine.Blocks{Layout: engine.Layout{Backbone: backbone}}, trained: []engine.Part{backbone}}
		o := &overlap{reduction: r, announcements: make(chan engine.Part, 1), buckets: []engine.Part{backbone}, unannounced: []int{0}}
		o.addMissing(backbone, 1)
		o.announce(lo, backbone.Hi)
		close(o.announcements)
		require.Equal(t, want, o.await(t.Context(), 0), "announced from weight %d", lo)
	}
}

// stuckReduce is a replica whose gradients cannot be read.
type stuckReduce struct{ engine.Replica }

var errStuck = errors.New("the device does not answer")

func (stuckReduce) Reduce(engine.Part, func(engine.Summands) error) error { return errStuck }

// waitingRing waits for buckets until its context ends.
type waitingRing struct{ cause error }

func (r *waitingRing) AllReduceBuckets(ctx context.Context, _ run.Step, _ string, _ <-chan allreduce.Bucket) error {
	<-ctx.Done()
	r.cause = context.Cause(ctx)
	return r.cause
}

func TestAFailedDeviceEndsThePipelineOfBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		r := &reduction{replica: stuckReduce{}, blocks: new(engine.Blocks)}
		o := &overlap{reduction: r, buckets: []engine.Part{{Hi: 10}}, unannounced: []int{0}, headDone: true, cancel: cancel}
		ring := new(waitingRing)
		require.ErrorIs(t, o.sumInPipeline(ctx, ring, func() {}), errStuck)
		require.Equal(t, errStuck, ring.cause, "the ring is free when the call returns")
	})
}

// receiving is a replica that notes from which weights on it was given sums.
type receiving struct {
	engine.Replica
	from *[]int
}

func (receiving) Extensions() engine.Capability { return engine.NestsReduce }

func (r receiving) Deliver(from int) error {
	*r.from = append(*r.from, from)
	return nil
}

func TestSumsAreDeliveredUnlessTheBackwardPassHasFailed(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	nothing := func() error { return nil }
	backbone := engine.Part{Hi: 2 * bucketFloats}
	for failed, want := range map[error][]int{nil: {bucketFloats}, errStuck: nil} {
		var from []int
		r := &reduction{
			replica: receiving{from: &from}, place: &Place{World: 2}, training: new(engine.Training),
			blocks: &engine.Blocks{Layout: engine.Layout{Backbone: backbone}, Sums: make([]float32, backbone.Hi)}, trained: []engine.Part{backbone},
		}
		o := &overlap{
			reduction: r, buckets: []engine.Part{{Lo: bucketFloats, Hi: backbone.Hi}, {Hi: bucketFloats}}, summed: []chan struct{}{closed, closed},
			announcements: make(chan engine.Part), figuresReady: make(chan struct{}), backwardOver: closed, done: closed, cancel: func(error) {},
		}
		require.Equal(t, failed, o.finish(failed, hostWork{readLoss: nothing, prepare: nothing, computed: func() {}}))
		require.Equal(t, want, from)
	}
}
