package enginetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// classes is the number of proxies of a bench.
const classes = 7

// bench is a replica with the blocks that it works on.
type bench struct {
	engine.Replica
	*engine.Blocks
	network *model.Network
	mode    engine.Mode
	rows    int                     // rows of a shard
	reduce  func(engine.Part) error // reduces a part; by default as a worker without peers
}

// open opens a network until the end of the test, after what edit changes of the configuration.
func open(t testing.TB, e engine.Engine, m *model.Network, edit ...func(c *engine.Config)) *bench {
	b := &bench{Blocks: engine.NewBlocks(m, classes*m.Dim), network: m, rows: 4}
	fill(m, b.Blocks)
	cut := b.Head.Lo + 4 // within the head
	c := engine.Config{Network: m, Blocks: b.Blocks, Threads: 2, Training: &engine.Training{
		Shards: 2, Optimizer: optim.DefaultConfig(), Groups: []optim.Group{
			{Hi: b.Head.Lo, LRScale: 1, WeightDecay: 0.01}, {Lo: b.Head.Lo, Hi: cut, LRScale: 1}, {Lo: cut, Hi: b.Proxies.Hi, LRScale: 3, WeightDecay: 0.1},
		}}}
	for _, do := range edit {
		do(&c)
	}
	if c.Training != nil {
		o, err := optim.New(c.Training.Optimizer, len(b.Weights), c.Training.Groups)
		require.NoError(t, err)
		b.Train(o, 1)
	}
	b.reduce = b.alone
	var err error
	b.Replica, err = e.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

// alone reduces a part of the sums of a worker without others, so that they come to Blocks.Sums.
func (b *bench) alone(p engine.Part) error {
	return b.Reduce(p, func(s engine.Summands) error { return s.Finish(make([]int64, p.Len()), 0) })
}

// trained is how many parameters of a part are not frozen.
func (b *bench) trained(part engine.Part) (n int) {
	for _, p := range b.network.Params {
		if !p.Frozen {
			n += max(0, min(part.Hi, p.Offset+p.Size)-max(part.Lo, p.Offset))
		}
	}
	return n
}

// last is the Backward of the last own shard. As in package step another goroutine reduces the gradients of
// the backbone as soon as they are ready.
func (b *bench) last(tape engine.Tape, dOut []float32, stages engine.Stages) error {
	ready, reduced := make(chan engine.Part, len(b.network.Params)), make(chan error)
	go func() {
		var err error
		missing := b.trained(b.Backbone)
		for p := range ready {
			missing -= b.trained(p)
			err = errors.Join(err, b.reduce(p))
		}
		if missing != 0 {
			err = errors.Join(err, fmt.Errorf("%d gradients of the trunk have not been ready", missing))
		}
		reduced <- err
	}()
	_, err := b.Backward(tape, dOut, engine.Backward{Stages: stages, Whole: true, Ready: func(lo, hi int) { ready <- engine.Part{Lo: lo, Hi: hi} }})
	close(ready)
	return errors.Join(err, <-reduced, b.reduce(b.Rest()))
}

// shard is a shard of a step with what is mixed with it: a shard with an even number mixes feature maps and
// keeps its tapes; one with an odd number mixes images and makes its tapes again, as with the gradient cache.
type shard struct {
	number       int
	clean, mixed engine.Tape
	out, maps    []float32
}

const mixes = 3 // mixes of a shard

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// forward embeds rows of noise. Of a network with Drops, about half of the rows go around each branch.
func (b *bench) forward(t testing.TB, seed, n int, opt engine.Forward) engine.Tape {
	t.Helper()
	size := b.network.Input.Size()
	if opt.Stages == engine.HeadOnly {
		size = b.network.Features.Size()
	}
	opt.Mode = b.mode
	for _, v := range noise(seed+40, n*len(b.network.Drops)) {
		opt.Keep = append(opt.Keep, float32(2*count(v > 0)))
	}
	tape, err := b.Forward(engine.Input{Floats: noise(seed, n*size)}, n, opt)
	require.NoError(t, err)
	return tape
}

func (b *bench) forwardShard(t testing.TB, i int) shard {
	s := shard{number: i, clean: b.forward(t, i, b.rows, engine.Forward{Maps: true})}
	s.out, s.maps = slices.Clone(s.clean.Embeddings()), slices.Clone(s.clean.Maps())
	if i%2 == 0 {
		s.mixed = b.forward(t, 10+i, mixes, engine.Forward{Stages: engine.HeadOnly})
	} else {
		s.clean.Release()
		s.mixed = b.forward(t, 10+i, mixes, engine.Forward{})
	}
	s.out = append(s.out, s.mixed.Embeddings()...)
	return s
}

func (b *bench) backwardShard(t testing.TB, s shard, whole func(engine.Tape, []float32, engine.Stages) error) {
	dClean, dMixed := noise(20+s.number, b.rows*b.network.Dim), noise(30+s.number, mixes*b.network.Dim)
	if s.number%2 == 1 {
		_, err := b.Backward(s.mixed, dMixed, engine.Backward{})
		require.NoError(t, err)
		again := b.forward(t, s.number, b.rows, engine.Forward{Repeat: true})
		require.NoError(t, whole(again, dClean, engine.Both))
		return
	}
	d, err := b.Backward(s.clean, dClean, engine.Backward{Stages: engine.HeadOnly})
	require.NoError(t, err)
	d = slices.Clone(d)
	dMaps, err := b.Backward(s.mixed, dMixed, engine.Backward{Stages: engine.HeadOnly, Whole: true})
	require.NoError(t, err)
	require.Len(t, dMaps, mixes*b.network.Features.Size())
	for i, v := range dMaps {
		d[i] += v
	}
	require.NoError(t, whole(s.clean, d, engine.BackboneOnly))
}

// step takes own shards forward and backward, and reduces. It returns embeddings and feature maps.
func (b *bench) step(t testing.TB, first, count int) (out, maps []float32) {
	t.Helper()
	require.NoError(t, b.Begin(count))
	b.ExactOf(b.Extra)[0] = int64(count) << 40
	var shards []shard
	for i := range count {
		shards = append(shards, b.forwardShard(t, first+i))
	}
	for i, s := range shards {
		out, maps = append(out, s.out...), append(maps, s.maps...)
		b.backwardShard(t, s, func(tape engine.Tape, dOut []float32, stages engine.Stages) error {
			if i == count-1 {
				return b.last(tape, dOut, stages)
			}
			_, err := b.Backward(tape, dOut, engine.Backward{Stages: stages, Whole: true})
			return err
		})
	}
	return out, maps
}
