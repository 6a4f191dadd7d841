package step

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/optim"
)

// newApart returns an engine whose replicas keep weights, statistics and the optimizer's state away from
// Blocks, as on a device. After an Update the values in Blocks are NaN until the next Fetch, and what the caller
// writes there is ignored until Version has changed.
func newApart(e engine.Engine) engine.Engine { return apart{e} }

type apart struct{ engine.Engine }

// Open implements engine.Engine.
func (e apart) Open(c engine.Config) (engine.Replica, error) {
	r := &distant{near: c.Blocks, far: *c.Blocks}
	r.far.Weights, r.far.Buffers = slices.Clone(r.near.Weights), slices.Clone(r.near.Buffers)
	if c.Training != nil {
		var err error
		if r.far.Optimizer, err = optim.New(c.Training.Optimizer, len(r.far.Weights), c.Training.Groups); err != nil {
			return nil, err
		}
		copy(r.far.Optimizer.Block(), r.near.Optimizer.Block())
	}
	c.Blocks = &r.far
	var err error
	r.Replica, err = e.Engine.Open(c)
	return r, err
}

// distant is a replica that works on blocks of its own. The sums of a step alone are shared with the caller.
type distant struct {
	engine.Replica
	near *engine.Blocks // the caller's
	far  engine.Blocks
	seen uint64 // Version of near that far has
}

// blocksOf lists what is in both blocks.
func blocksOf(b *engine.Blocks) [][]float32 {
	s := [][]float32{b.Weights, b.Buffers}
	if b.Optimizer != nil {
		s = append(s, b.Optimizer.Block())
	}
	return s
}

// take takes over what the caller has written.
func (r *distant) take() {
	if r.seen == r.near.Version {
		return
	}
	from := blocksOf(r.near)
	for i, block := range blocksOf(&r.far) {
		copy(block, from[i])
	}
	r.seen = r.near.Version
	r.far.Version++
}

// Forward implements engine.Replica.
func (r *distant) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	r.take()
	return r.Replica.Forward(x, n, opt)
}

// Compare implements engine.Replica.
func (r *distant) Compare(c engine.Comparison) ([]engine.Value, error) {
	r.take()
	c.Batch.Proxies = r.far.Proxies.Of(r.far.Weights)
	return r.Replica.Compare(c)
}

// Update implements engine.Replica.
func (r *distant) Update(lr float64, headOnly bool) error {
	r.take()
	if err := r.Replica.Update(lr, headOnly); err != nil {
		return err
	}
	for _, block := range blocksOf(r.near) {
		for i := range block {
			block[i] = float32(math.NaN())
		}
	}
	return nil
}

// Fetch implements engine.Replica.
func (r *distant) Fetch() error {
	r.take()
	if err := r.Replica.Fetch(); err != nil {
		return err
	}
	from := blocksOf(&r.far)
	for i, block := range blocksOf(r.near) {
		copy(block, from[i])
	}
	return nil
}
