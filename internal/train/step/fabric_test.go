package step_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/fabric"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// node is a worker with devices of its own, which outlives generations.
type node struct {
	worker
	done run.Step

	// What it has seen in the last generation.
	connected bool
	declined  []string
	sent      int64 // bytes over the ring in the last step
	err       error
}

// cluster trains a recipe on nodes whose devices sum with the stand-in for NCCL.
type cluster struct {
	t      *testing.T
	recipe *recipe.Recipe
	nodes  []*node
	// otherLoans are buffers of earlier tests, whose devices were closed before their last view had ended.
	otherLoans int
	// edit, if not nil, may change a batch of a rank. lose ends that rank's generation.
	edit func(rank int, b *step.Batch, lose func())
}

// withStreams returns devices of XLA's plugin for CPUs, as the stand-in extends it.
func withStreams(t *testing.T, devices int) engine.Engine {
	plugin := xla.Plugin{Path: standin.NewNCCL(t, "../../..").Plugin}
	e, err := plugin.OpenSeveral(engine.F32, []int{0, 1}[:devices]...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

// add opens a node at the beginning of the run.
func (c *cluster) add(devices int) *node { return c.addOn(withStreams(c.t, devices)) }

func (c *cluster) addOn(e engine.Engine) *node {
	n := &node{worker: workersOf(c.t, c.recipe, e, c.recipe.Batch.Shards)[0]}
	c.nodes = append(c.nodes, n)
	return n
}

// meet gives all nodes the state of the one that has done most steps, as workers do.
func (c *cluster) meet() {
	ahead := slices.MaxFunc(c.nodes, func(a, b *node) int { return int(a.done - b.done) })
	for _, n := range c.nodes {
		if n.done == ahead.done {
			continue
		}
		from := c.state(ahead).Blocks()
		for i, block := range c.state(n).Blocks() {
			copy(block, from[i])
		}
		n.Written()
		n.done = ahead.done
	}
}

func (c *cluster) state(n *node) step.State {
	state, err := n.State()
	require.NoError(c.t, err)
	return state
}

// generation trains until a step, or until a node fails. As with a coordinator, the others then end too.
func (c *cluster) generation(until run.Step) (err error) {
	c.meet()
	shards := c.recipe.Batch.Shards
	var counts []int
	var members []run.Shards
	for rank := range c.nodes {
		lo, hi := run.Part(shards, run.Rank(rank), len(c.nodes))
		counts = append(counts, hi-lo)
		members = append(members, run.Shards{First: run.Shard(lo), Count: hi - lo})
	}
	ctx, replan := context.WithCancel(c.t.Context())
	defer replan()
	var running sync.WaitGroup
	for rank, place := range step.Places(c.t, counts...) {
		n := c.nodes[rank]
		n.place = step.NewPlace(place.Ring, place.Rank, members, c.recipe.Batch.Classes*c.recipe.Batch.Images/shards)
		running.Go(func() {
			n.err = c.train(ctx, n, until)
			if n.err != nil && !errors.Is(n.err, step.ErrDiverged) {
				replan()
			}
		})
	}
	running.Wait()
	for _, n := range c.nodes {
		err = errors.Join(err, n.err)
	}
	return err
}

func (c *cluster) train(ctx context.Context, n *node, until run.Step) error {
	ctx, lose := context.WithCancel(ctx)
	defer lose()
	ring := n.place.Ring.(*allreduce.Ring)
	n.connected, n.declined = false, nil
	if n.place.World > 1 {
		checks := &fabric.Checks{LongSums: []int{1001}, HangLimit: time.Minute}
		f := fabric.New(ring, fabric.Config{
			Checks: checks, Failed: func(string) {}, Hangs: func(error) {},
			Rank: n.place.Rank, World: n.place.World, Measures: true,
			Connected: func(all []gpulink.Trial) { n.connected = all[0].Bandwidth > 0 },
			Declined:  func(reason string) { n.declined = append(n.declined, reason) },
		})
		defer func() { assert.NoError(c.t, f.Release()) }()
		n.place.Ring = f
	}
	for ; n.done < until; n.done++ {
		b, before := n.batch(n.done), ring.Stats().BytesSent
		if c.edit != nil {
			c.edit(int(n.place.Rank), b, lose)
		}
		if _, err := n.Step(ctx, n.place, b); err != nil {
			return err
		}
		n.sent = ring.Stats().BytesSent - before
	}
	return nil
}

func (c *cluster) requireState(want trained) {
	for rank, n := range c.nodes {
		require.True(c.t, slices.Equal(want.state, slices.Concat(c.state(n).Blocks()...)), "the state of rank %d of %d", rank, len(c.nodes))
	}
}

// requireNoLoans holds that the beginning of a step frees all that NCCL has worked on, once the plugin has ended its views.
func (c *cluster) requireNoLoans() {
	nccl := standin.NewNCCL(c.t, "../../..")
	require.Eventually(c.t, func() bool {
		for _, n := range c.nodes {
			assert.NoError(c.t, n.Replica().Begin(1))
		}
		return nccl.Loans(c.t) <= c.otherLoans
	}, time.Minute, time.Millisecond)
}

// requirePassing holds that no node has ended with an error that would end its worker, or the run.
func (c *cluster) requirePassing() {
	for rank, n := range c.nodes {
		passing := n.err == nil || errors.Is(n.err, fabric.ErrBroken) || errors.Is(n.err, context.Canceled) || errors.As(n.err, new(*allreduce.Error))
		require.True(c.t, passing, "rank %d: %v", rank, n.err)
	}
}

// loseDuring ends a rank's generation in the middle of a step, after its forward pass and its loss have been launched.
func loseDuring(victim int, at run.Step) func(int, *step.Batch, func()) {
	return func(rank int, b *step.Batch, lose func()) {
		if rank == victim && b.Step == at {
			b.Replaced = func() int {
				lose()
				return 0
			}
		}
	}
}

// requireSameOverFabric trains a random recipe on up to four workers of one or two devices. One is lost in the second step, and one joins.
func requireSameOverFabric(t *testing.T, r *recipe.Recipe, seed uint64, want trained, fused bool) {
	draw := random.Of(seed, random.Test, 1)
	c := &cluster{t: t, recipe: r}
	for range r.Batch.Shards - draw.IntN(2) {
		c.add(1 + draw.IntN(2))
	}
	victim := draw.IntN(len(c.nodes))
	c.edit = loseDuring(victim, 1)
	require.Error(t, c.generation(2))
	c.requirePassing()
	require.True(t, c.nodes[0].connected || !fused, c.nodes[0].declined)
	c.nodes, c.edit = slices.Delete(c.nodes, victim, victim+1), nil
	require.NoError(t, c.generation(2))
	c.add(1 + draw.IntN(2))
	require.NoError(t, c.generation(run.Step(r.Train.Steps)))
	c.requireState(want)
}

// Each kind of fused step has the bits of one worker on one device, and leaves the ring only its figures.
func TestAFabricKeepsTheBits(t *testing.T) {
	testenv.Long(t)
	const wide = "model.width=48" // two legs
	for _, c := range []struct {
		settings string
		devices  []int
	}{
		{"mix.level=embed model.norm=batch batch.classes=8 batch.shards=4 optimizer.clip_norm=0.1", []int{2, 1, 1, 2}},
		{"mix.level=embed loss.form=proxy_anchor loss.shards=1 loss.sample_rate=0.75 optimizer.ema_decay=0.9 " + wide, []int{1, 2}},
		{"mix.level=none memory.size=32 schedule.head_only_epochs=1 optimizer.clip_value=0.01 train.steps=6", []int{2, 2}},
		{"mix.level=embed semi.orthogonal=yes loss.form=proxy_anchor", []int{2, 1}},
		{"mix.level=embed semi.orthogonal=yes", []int{1, 1, 1}},
		{allNegatives + " batch.gradient_cache=on mix.partners=batch", []int{1, 2}},
	} {
		t.Run(c.settings, func(t *testing.T) {
			r := mustResolve(t, c.settings)
			want := train(t, r, withStreams(t, 1), r.Batch.Shards)
			nodes := &cluster{t: t, recipe: r, otherLoans: standin.NewNCCL(t, "../../..").Loans(t)}
			for _, devices := range c.devices {
				nodes.add(devices)
			}
			require.NoError(t, nodes.generation(run.Step(r.Train.Steps)))
			nodes.requireState(want)
			first := nodes.nodes[0]
			require.Empty(t, first.declined)
			require.Less(t, first.sent, int64(len(want.moved)), "bytes, and weights")
			nodes.requireNoLoans()
		})
	}
}

// Steps that cannot use the fabric take the ring, also between others that can.
func TestStepsThatDeclineAFabric(t *testing.T) {
	testenv.Long(t)
	for settings, reason := range map[string]string{
		"mix.level=random train.steps=6":                      "mixup of images or feature maps is not fused",
		"mix.level=embed train.wire=short":                    "train.wire is not exact",
		"mix.level=embed batch.gradient_cache=on":             "needs the gradient cache",
		"mix.level=none loss.form=triplet loss.params.swap=1": "this model and loss is not fused",
	} {
		t.Run(settings, func(t *testing.T) {
			r := mustResolve(t, settings)
			c := &cluster{t: t, recipe: r}
			c.add(2)
			c.add(1)
			c.edit = func(_ int, b *step.Batch, _ func()) { b.Loaded = r.Batch.GradientCache != "on" }
			require.NoError(t, c.generation(run.Step(r.Train.Steps)))
			c.requireState(train(t, r, withStreams(t, 1), 3))
			require.Contains(t, strings.Join(c.nodes[0].declined, "\n"), reason)
			require.Equal(t, r.Mix.Level == "random", c.nodes[0].connected)
		})
	}
}

func TestAWorkerWithoutStreamsKeepsAllOnTheRing(t *testing.T) {
	testenv.Long(t)
	r := mustResolve(t, "mix.level=embed")
	want := train(t, r, withStreams(t, 1), 3)
	c := &cluster{t: t, recipe: r}
	c.add(1)
	c.addOn(step.OnXLA(t, 1))
	require.NoError(t, c.generation(3))
	c.requireState(want)
	require.Equal(t, []string{"on rank 1, XLA's plugin is not for NVIDIA GPUs"}, c.nodes[0].declined)
}

// Whichever call of NCCL fails, all workers take the ring, or the step changes nothing and the next generation repeats it.
func TestEveryFaultOfNCCLKeepsTheBits(t *testing.T) {
	testenv.LongConcurrent(t)
	nccl := standin.NewNCCL(t, "../../..")
	r := mustResolve(t, "mix.level=embed train.steps=1")
	c := &cluster{t: t, recipe: r, otherLoans: nccl.Loans(t)}
	first := c.add(2)
	c.add(1)
	outcomes := map[string]int{}
	// Three devices in two groups connect, check two sums, measure two, and make the four of a step.
	for what, times := range map[string]int{
		"GetUniqueId": 1, "CommInitRankScalable": 3, "connection": 3, "GroupStart": 18, "GroupEnd": 18, "AllReduce": 24, "launch": 24,
		"transfer": 24, "CommGetAsyncError": 51, "sum": 6,
	} {
		for nth := times; nth > 0; nth -= 1 + times/8 {
			happened := nccl.Fault(t, what, nth)
			next := first.done + 1
			err := c.generation(next)
			require.True(t, happened(), "%s %d", what, nth)
			c.requirePassing()
			outcomes[fmt.Sprint("failed: ", err != nil, ", declined: ", len(first.declined) > 0)]++
			if what == "sum" {
				require.Regexp(t, "a sum of NCCL 2.29.7 (differs from the default transport's|over .* MiB is wrong)", first.declined[0])
			}
			require.NoError(t, c.generation(next))
		}
	}
	t.Log(outcomes)
	require.Greater(t, outcomes["failed: true, declined: false"], 10)
	require.Greater(t, outcomes["failed: false, declined: true"], 10)
	alone := workersOf(t, r, withStreams(t, 1), 3)[0]
	want, err := alone.train(t.Context(), int64(first.done))
	require.NoError(t, err)
	c.requireState(want)
	c.requireNoLoans()
}

// A worker that is lost at any moment of a step may give the others rubbish. They neither update with it, nor take it for a divergence.
func TestAnAbortedSumIsNoDivergence(t *testing.T) {
	testenv.LongConcurrent(t)
	r := mustResolve(t, "mix.level=embed")
	c := &cluster{t: t, recipe: r}
	first := c.add(1)
	c.add(1)
	moments := []func(b *step.Batch, lose func()){
		func(b *step.Batch, lose func()) {
			images := b.Images
			b.Images = func(lo, hi int) (engine.Input, error) {
				lose()
				return images(lo, hi)
			}
		},
		func(b *step.Batch, lose func()) { loseDuring(0, b.Step)(0, b, lose) },
		func(b *step.Batch, lose func()) {
			b.Next = func() *step.Batch {
				lose()
				return nil
			}
		},
	}
	for i := range 4 * len(moments) {
		lost := first.done + 1 + run.Step(i%2)
		c.edit = func(rank int, b *step.Batch, lose func()) {
			if rank == 1 && b.Step == lost {
				moments[i%len(moments)](b, lose)
			}
		}
		require.Error(t, c.generation(lost+1))
		c.requirePassing()
		require.Equal(t, lost, first.done)
	}
	c.meet()
	want, err := workersOf(t, r, withStreams(t, 1), 3)[0].train(t.Context(), int64(first.done))
	require.NoError(t, err)
	c.requireState(want)
}

// One worker's images that are not finite end the step on all, before any update.
func TestAllWorkersOfAFabricDivergeTogether(t *testing.T) {
	testenv.Long(t)
	for _, level := range []string{"mix.level=embed", allNegatives} {
		r := mustResolve(t, level, "train.steps=1")
		c := &cluster{t: t, recipe: r}
		c.add(2)
		c.add(1)
		c.edit = func(rank int, b *step.Batch, _ func()) {
			images := b.Images
			b.Images = func(lo, hi int) (engine.Input, error) {
				x, err := images(lo, hi)
				if rank == 1 && b.Step == 1 {
					x.Floats[0] = float32(math.NaN())
				}
				return x, err
			}
		}
		require.Error(t, c.generation(2))
		for _, n := range c.nodes {
			require.ErrorIs(t, n.err, step.ErrDiverged)
		}
		c.requireState(train(t, r, withStreams(t, 1), 3))
	}
}
