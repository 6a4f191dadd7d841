package xla

import (
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
)

// A fused step that mixes no images or feature maps runs the same programs as a step that is not fused, and so computes the same bits.
// The embeddings and their gradients pass from one program to the next on the devices.

// FusesLoss implements mixpool.Device. It reports whether the loss has a program, and the comparison fits the device.
func (a accelerator) FusesLoss(c engine.Comparison) bool {
	return a.loss != nil && sizeComparison(a.replica, c).fits()
}

// fuseLoss is Fuse for a step that mixes no images or feature maps. It queues the head of each shard, the loss, the sum of the gradients
// with respect to the embeddings, and the heads' backward passes. It returns the gradient with respect to each shard's feature maps.
// finish waits for the shards' losses, and returns them.
func (a accelerator) fuseLoss(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	f := a.newFusion(s)
	// Each device gets its copy of the comparison, without a sum for the feature maps of mixup partners.
	f.deal(newComparison(f.replica, f.Comparison), false)
	defer f.end()
	heads := make([]*tape, s.Count)
	defer func() {
		for _, t := range heads {
			if t != nil {
				t.Release()
			}
		}
	}()
	embedded, err := f.eachShard(func(i int, c *comparison) ([]handle, error) {
		opt := s.Head(i)
		heads[i] = &tape{replica: c.replica, network: c.network, mode: opt.Mode, rows: f.n, fused: true}
		err := heads[i].forward(s.Maps[i].(*rows), opt)
		return []handle{heads[i].embeddings}, err
	})
	if err != nil {
		return nil, nil, err
	}
	values, err := f.compareEmbeddings(column(embedded, 0))
	if err != nil {
		return nil, nil, err
	}
	// Sum 0 of a comparison is that of the gradients with respect to the embeddings. It is totalled over all devices and workers.
	sums, err := f.startTotal("embedding gradients", 0, s.Rows)
	if err == nil {
		err = f.endTotals(sums)
	}
	if err != nil {
		return nil, nil, err
	}
	dMaps = make([]engine.DeviceRows, s.Count)
	_, err = f.eachShard(func(i int, c *comparison) ([]handle, error) {
		d, err := f.gradientOfShard(c, i, sums)
		if err != nil {
			return nil, err
		}
		opt := engine.Backward{Stages: engine.HeadOnly, Whole: true, DeviceOut: &rows{on: c.client, values: d[0]}, DeviceMaps: &dMaps[i]}
		_, err = c.Backward(heads[i], nil, opt)
		return d, err
	})
	return dMaps, func() ([]engine.Value, error) { return f.finish(values) }, err
}

// compareEmbeddings gathers the embeddings of the worker's shards, and starts their loss. The values are valid only once the downloads
// in late.figures have ended.
func (f *fusion) compareEmbeddings(own []handle) (values []shardValue, err error) {
	home := f.Batch.Embeddings
	all, err := f.gather("embeddings", own, f.Batch.Dim, home)
	if err != nil {
		return nil, err
	}
	for d, c := range f.own {
		// The loss program finds the embeddings among the comparison's uploaded vectors, and so does not upload them from the host.
		c.sent["rows"] = vector{all[d], len(home)}
	}
	// A loss that is a mean over its non-zero terms must count them first. countFurther does the same for the further losses of a sum.
	if f.own[0].counting {
		if err := f.own[0].count(f.own); err != nil {
			return nil, err
		}
	}
	if err := countFurther(f.own); err != nil {
		return nil, err
	}
	losses, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return c.shareAll(f.First + i) })
	if err != nil {
		return nil, err
	}
	// Embeddings that have not passed through the host are downloaded, since the caller expects them in Batch.Embeddings.
	if f.amongDevices() {
		err = report(f, home, all[0])
	}
	values = make([]shardValue, f.Count)
	return values, errors.Join(err, f.reportLosses(values, losses))
}

// gradientOfShard returns the rows of the worker's shard i, as floats, from the exact sums of the gradients with respect to all
// embeddings.
func (f *fusion) gradientOfShard(c *comparison, i int, sums *rowSums) ([]handle, error) {
	size := f.n * f.Batch.Dim
	v := newInvocation(c.client)
	// Sums that were totalled through the host are not on the device, so the shard's part of them is uploaded.
	if sums.onDevice == nil {
		own := v.argument("i64", size, f.lendShard(v, sums, i, c))
		return v.start(c.once(purpose{name: "floats of a shard", sizes: [4]int{size}}, func() program { return v.program(v.fromUnits(own)) }))
	}
	all, first := v.argument("i64", len(f.Rows), sums.onDevice[i%len(sums.onDevice)]), v.constant((f.First+i)*size)
	return v.start(c.once(purpose{name: "gradient of a shard", sizes: [4]int{len(f.Rows), size}}, func() program {
		return v.program(v.fromUnits(v.window(all, v.reshape(first), size)))
	}))
}
