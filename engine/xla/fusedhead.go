package xla

import (
	"errors"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// Feature mixup with all negatives takes three programs for each shard (fusedprograms.go): the head; mixup and loss with their backward
// pass; and the backward pass of the head. They are the same for any number of workers and devices. A mean
// over the non-zero terms takes a fourth program, which counts them first.

// Fuses implements mixpool.Device.
func (a accelerator) Fuses(rows, partners int) (workspace int64, ok bool) {
	l, t := a.loss, a.training
	if l == nil || t.AsReleased || l.lists || l.Virtual || l.Anchors == metrix.Proxy && l.Centers > 1 {
		return 0, false
	}
	_, shards, _ := t.LossShard(0)
	workspace, ok = mixpool.Workspace(a.network, rows, partners)
	return workspace, ok && shards == t.Shards
}

// fuseMixup is Fuse of such a step.
func (a accelerator) fuseMixup(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	f := a.newFusion(s)
	f.dealMixup()
	defer f.end()
	maps, size := make([]handle, s.Count), a.network.Features.Size()
	for i, x := range s.Maps {
		maps[i] = x.(*rows).values
	}
	embedded, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return f.embed(c, maps[i]) })
	if err != nil {
		return nil, nil, err
	}
	all, err := f.gather("embeddings", column(embedded, 0), s.Batch.Dim, s.Batch.Embeddings)
	partners, counts := make([]handle, len(f.own)), make([]handle, len(f.own))
	if err == nil && f.crossesShards() {
		partners, err = f.gather("feature maps", maps, size, nil)
	}
	compare := func(i int, c *comparison) ([]handle, error) {
		d := i % len(f.own)
		return f.mixAndCompare(c, s.First+i, maps[i], all[d], partners[d], counts[d])
	}
	if err == nil && f.own[0].counting {
		counts, err = f.countTerms(compare)
	}
	if err != nil {
		return nil, nil, err
	}
	mixed, err := f.eachShard(compare)
	if err != nil {
		return nil, nil, err
	}
	values := make([]float64, 2*s.Count)
	for i, results := range mixed {
		err = errors.Join(err, travel(&f.figures, f.client, values[2*i:][:2], results[0]))
	}
	if err == nil {
		all, err = f.total("embedding gradients", 0, s.Rows)
	}
	if err == nil && f.crossesShards() {
		partners, err = f.total("feature gradients", len(f.own[0].sums)-1, nil)
	}
	if err = errors.Join(err, f.sumProxies()); err != nil {
		return nil, nil, err
	}
	dMaps = make([]engine.DeviceRows, s.Count)
	_, err = f.eachShard(func(i int, c *comparison) ([]handle, error) {
		d, err := f.backwardHead(c, s.First+i, maps[i], all[i%len(all)], partners[i%len(all)], mixed[i][1:])
		dMaps[i] = &rows{on: c.client, n: f.n, shape: a.network.Features, values: d}
		return nil, err
	})
	return dMaps, func() ([]engine.Value, error) { return f.finish(values) }, err
}

// countTerms runs the forward pass of the loss, and gives each device the counts of all shards.
func (f *fusion) countTerms(compare func(i int, c *comparison) ([]handle, error)) ([]handle, error) {
	own, err := f.eachShard(compare)
	if err != nil {
		return nil, err
	}
	for _, c := range f.own {
		c.counting = false
	}
	return f.gather("term counts", column(own, 0), termKinds, nil)
}

func (f *fusion) crossesShards() bool { return !f.WithinShards && f.training.Shards > 1 }

// dealMixup gives each device the comparison of mixes that it makes itself.
func (f *fusion) dealMixup() {
	f.Mix.Rows = &metrix.MixedRows{}
	if f.loss.Reduction == metrix.MeanOverTerms || f.loss.MeanOverPresent {
		f.Mix.Rows = f.Pairs()
	}
	x := newComparison(f.replica, f.Comparison)
	if x.own() {
		x.classRows = f.ClassRows
	}
	f.deal(x, f.crossesShards())
}
