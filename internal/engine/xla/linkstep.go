package xla

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A step over a link sums the embeddings, their gradients, and each leg's gradients as soon as the leg is launched. Every device then has
// all sums, as the devices of a single worker do. Each worker checks the range of its own summands, and tells the others the result.

// Begin implements gpulink.Link. It makes the step that the replicas have just begun sum over the link.
func (l *link) Begin() {
	l.started = 0
	for _, one := range l.devices {
		one.link = l
	}
}

// Start implements gpulink.Link. It queues the all-reduce of each sum that is not queued yet, and whose weights lie at the index from
// or later. The sums are in the order of the backward pass, the last layers first. Each sum is a separate collective, so all
// workers run the same collectives, however their calls of Start divide the gradients.
func (l *link) Start(from int) (err error) {
	defer nameStage(&err, "summing gradients")
	for ; l.started < len(l.devices[0].sums); l.started++ {
		all := make([]*sum, len(l.devices))
		for d, one := range l.devices {
			all[d] = &one.sums[l.started]
		}
		if all[0].part.Lo < from {
			return nil
		}
		// left counts the shards whose backward pass has yet to add to the sum.
		if slices.ContainsFunc(all, func(x *sum) bool { return x.left > 0 }) {
			return fmt.Errorf("the gradients %v are not complete", all[0].part)
		}
		if err := l.add(all, overlapped); err != nil {
			return err
		}
	}
	return nil
}

// add replaces each device's own sum by the sum over all workers.
func (l *link) add(all []*sum, r role) error {
	for d, x := range all {
		if err := l.devices[d].complement(x); err != nil {
			return err
		}
	}
	own := make([]handle, len(all))
	for d, x := range all {
		own[d] = x.whole
	}
	err := allReduceOver[int64](l, own, all[0].size(), r)
	for d, x := range all {
		x.whole = own[d]
	}
	return err
}

// complement makes x.whole all that this device adds to a sum, which is zeros if it had no shard.
func (g *gradients) complement(x *sum) error {
	// x.shard has the floats of the latest shard, which accumulate adds to the exact sum x.whole without rounding them first.
	if x.shard != nil {
		return g.accumulate(x, false)
	}
	if x.whole != nil {
		return nil
	}
	none, err := g.run(g.once(purpose{name: "nothing", sizes: [4]int{x.size()}}, func() program { return zeroSummand(x.size()) }))
	if err == nil {
		x.whole, x.largest = none[0], none[1]
	}
	return err
}

// Wait implements gpulink.Link. It waits for the backward pass on the worker's devices, calls computed, and then waits for the sums.
// It returns exact.ErrRange if this worker's summands were out of range.
func (l *link) Wait(computed func()) (err error) {
	defer nameStage(&err, "summing gradients")
	// The largest summand of a device is known only once its backward pass has ended, so the wait for it is also the wait for that pass.
	ranges := make([]sum, len(l.devices))
	for d := range ranges {
		err = errors.Join(err, l.fetchRange(d, &ranges[d]))
	}
	err = errors.Join(err, l.awaitInputs())
	for d := range ranges {
		err = errors.Join(err, ranges[d].arrive())
		l.free(ranges[d].largest)
	}
	if err != nil {
		return err
	}
	computed()
	err = l.awaitSums()
	for d, one := range l.devices {
		err = cmp.Or(err, one.check(&ranges[d]))
	}
	return err
}

// fetchRange starts the download of the largest magnitude among all summands of device d in this step.
func (l *link) fetchRange(d int, x *sum) (err error) {
	// l.largest has the magnitudes of the sums of row gradients. Those of the weights' sums are added to the list.
	one, all := l.devices[d], l.largest[d]
	l.largest[d] = nil
	defer l.free(all...)
	for _, summed := range one.sums[:l.started] {
		all = append(all, summed.largest)
	}
	p := one.once(purpose{name: "largest of sums", sizes: [4]int{len(all)}}, func() program { return largestOf(nil, len(all)) })
	x.largest, err = one.one(p, all...)
	if err != nil {
		return err
	}
	x.top = make([]int32, 1)
	return startDownload(x, one.client, x.top, x.largest)
}

// gatherOverLink is gather over a link, for shards of size floats. Each device puts its shards into a vector of zeros, and the vectors
// are summed. So workers may have any number of shards.
func (f *fusion) gatherOverLink(own []handle, size int) ([]handle, error) {
	all, n := make([]handle, len(f.own)), size*f.training.Shards
	defer func() { f.left = append(f.left, all...) }()
	err := each(f.own, func(d int, c *comparison) error {
		v := newInvocation(c.client)
		var places, shards []tensor
		for i := d; i < len(own); i += len(all) {
			places = append(places, v.constant((f.First+i)*size))
			shards = append(shards, v.argument("f32", size, own[i]))
		}
		results, err := v.start(c.once(purpose{name: "shards among zeros", sizes: [4]int{n, size, len(shards)}}, func() program {
			x := v.number(tensor{kind: "f32", dims: []int{n}}, 0)
			for i, shard := range shards {
				x = v.insert(x, places[i], shard)
			}
			return v.program(x)
		}))
		if err == nil {
			all[d] = results[0]
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, allReduceOver[float32](f.link, all, n, blocking)
}

// totalOverLink gives every device the sum over the devices of all workers, as totalAmongDevices does for a single worker. sums has
// each device's own sum. Wait checks the range of the summands.
func (f *fusion) totalOverLink(sums []*sum) (all []handle, err error) {
	err = each(f.own, func(d int, c *comparison) error { return c.complement(sums[d]) })
	if err == nil {
		err = f.link.add(sums, blocking)
	}
	if err != nil {
		return nil, err
	}
	for d, x := range sums {
		all = append(all, x.whole)
		f.link.largest[d] = append(f.link.largest[d], x.largest)
		x.largest = nil
	}
	return all, nil
}
