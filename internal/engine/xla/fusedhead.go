package xla

import (
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// Feature mixup with all negatives takes three programs for each shard (fusedprograms.go): the head; mixup and loss with their backward
// pass; and the backward pass of the head. They are the same for any number of workers and devices. A mean
// over the non-zero terms takes a fourth program, which counts them first.

// fuseMixup is Fuse for a step that mixes feature maps with all negatives. It queues the programs, and returns the gradient with respect
// to each shard's feature maps. finish waits for the shards' losses, and returns them.
func (a accelerator) fuseMixup(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	f := a.newFusion(s)
	f.dealMixup()
	defer f.end()
	maps := make([]handle, s.Count)
	for i, x := range s.Maps {
		maps[i] = x.(*rows).values
	}
	values := make([]shardValue, s.Count)
	mixed, err := f.mixAll(values, maps)
	if err != nil {
		return nil, nil, err
	}
	for i, results := range mixed {
		// The first result of a shard has the clean and the mixed loss of the first term. report starts its download.
		err = errors.Join(err, report(f, values[i][0][:], results[0]))
	}
	if err == nil {
		dMaps, err = f.backwardHeads(maps, mixed)
	}
	return dMaps, func() ([]engine.Value, error) { return f.finish(values) }, err
}

// mixAll starts head, mixup and loss of the worker's shards, and returns the results of mixAndCompare. The losses of the further
// terms are downloaded to values.
func (f *fusion) mixAll(values []shardValue, maps []handle) ([][]handle, error) {
	embedded, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return f.embed(c, f.First+i, maps[i]) })
	if err != nil {
		return nil, err
	}
	// f.own has a comparison for each device. gather gives every device the rows of the whole batch.
	partners, counts := make([]handle, len(f.own)), make([]handle, len(f.own))
	all, err := f.gather("embeddings", column(embedded, 0), f.Batch.Dim, f.Batch.Embeddings)
	if err == nil && f.crossesShards() {
		partners, err = f.gather("feature maps", maps, f.network.Features.Size(), nil)
	}
	if err != nil {
		return nil, err
	}
	for d, c := range f.own {
		// The loss program finds the embeddings among the comparison's uploaded vectors, and so does not upload them from the host.
		c.sent["rows"] = vector{all[d], len(f.Batch.Embeddings)}
	}
	if err := f.compareFurther(values); err != nil {
		return nil, err
	}
	start := func(i int, c *comparison) ([]handle, error) {
		d := i % len(f.own)
		return f.mixAndCompare(c, f.First+i, maps[i], partners[d], counts[d])
	}
	// A mean over the non-zero terms needs their number first. While counting is set, start runs the program that only counts.
	if f.own[0].counting {
		counts, err = f.countTerms(start)
		if err != nil {
			return nil, err
		}
	}
	return f.eachShard(start)
}

// compareFurther starts the further loss terms of the worker's shards. These terms see no mixes.
func (f *fusion) compareFurther(values []shardValue) error {
	if len(f.own[0].further) == 0 {
		return nil
	}
	if err := countFurther(f.own); err != nil {
		return err
	}
	losses, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return c.shareFurther(f.First + i) })
	if err != nil {
		return err
	}
	return f.reportLosses(values, losses)
}

// backwardHeads sums the gradients of the loss, and starts the backward pass through the head for each of the worker's shards. mixed
// has the results of mixAll. Of a comparison's sums, the first is for the embeddings, and the last for partners from other shards.
func (f *fusion) backwardHeads(maps []handle, mixed [][]handle) ([]engine.DeviceRows, error) {
	byEmbeddings, err := f.startTotal("embedding gradients", 0, f.Rows)
	totals := []*rowSums{byEmbeddings}
	if err == nil && f.crossesShards() {
		var byPartners *rowSums
		byPartners, err = f.startTotal("feature gradients", len(f.own[0].sums)-1, nil)
		totals = append(totals, byPartners)
	}
	if err == nil {
		err = f.endTotals(totals...)
	}
	if err != nil {
		return nil, err
	}
	dMaps := make([]engine.DeviceRows, f.Count)
	_, err = f.eachShard(func(i int, c *comparison) ([]handle, error) {
		var sums [2]handle
		for k, x := range totals {
			// all is the sum as this shard's device has it. temporary is a buffer that was made just for this shard, or nil.
			all, temporary, err := f.forShard(x, i, c)
			if err != nil {
				return nil, err
			}
			defer f.free(temporary)
			sums[k] = all
		}
		d, err := f.backwardHead(c, f.First+i, maps[i], mixed[i][1:], sums[0], sums[1])
		if d != nil {
			dMaps[i] = &rows{on: c.client, n: f.n, shape: f.network.Features, values: d}
		}
		return nil, err
	})
	return dMaps, err
}

// countTerms runs the forward pass of the loss, and gives each device the counts of non-zero terms of all shards.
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

// crossesShards reports whether an image can be mixed with partners from other shards.
func (f *fusion) crossesShards() bool { return !f.WithinShards && f.training.Shards > 1 }

// dealMixup gives each device its copy of the comparison. The devices make the mixes themselves.
func (f *fusion) dealMixup() {
	// A non-nil Mix.Rows says that the mixes are rows of their own. Their pairs are listed only if the loss's factors depend on them.
	f.Mix.Rows = &metrix.MixedRows{}
	if f.loss.CountsMixes(f.Mix) {
		f.Mix.Rows = f.Pairs()
	}
	x := newComparison(f.replica, f.Comparison)
	// Without proxies only the equality of labels matters, so the programs can number the classes themselves.
	if x.own() {
		x.classRows = f.ClassRows
	}
	// If the rows of a class are not adjacent, the programs take the rows in the order of their classes.
	x.orderByClass()
	f.deal(x, f.crossesShards())
}
