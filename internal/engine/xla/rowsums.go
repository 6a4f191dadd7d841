package xla

import (
	"errors"
	"fmt"
)

// rowSums is a gradient with respect to all rows of the batch, summed exactly over all shards, in a fused step. If there are other
// workers, only this worker's rows are complete.
// The field what names the sum when the workers exchange it.
type rowSums struct {
	what     string
	onDevice []handle // by device; nil if the sums pass through the host
	home     []int64  // the sums on the host, if onDevice is nil
	arriving *sum     // tracks the downloads to home, if they are still running
}

// startTotal begins to add up the sum with the index at over all devices. If the sum passes through the host, it is collected in home,
// or in a new slice if home is nil.
func (f *fusion) startTotal(what string, at int, home []int64) (x *rowSums, err error) {
	sums := make([]*sum, len(f.own))
	for d, c := range f.own {
		sums[d] = c.sums[at]
	}
	x = &rowSums{what: what, home: home}
	if f.amongDevices() {
		x.onDevice, err = f.totalAmongDevices(sums)
		return x, err
	}
	if home == nil {
		x.home = make([]int64, sums[0].size())
	}
	// Devices that cannot sum among themselves, or whose sum is too short to be split into shares, leave the addition to the host.
	if !f.joined || len(x.home) < len(sums) {
		return x, f.addOnHost(x.home, sums)
	}
	if err := f.add(sums, false); err != nil {
		return nil, err
	}
	x.arriving = sums[0]
	return x, f.carry(x.home, sums) // each device copies its share
}

// endTotals completes the sums that startTotal has begun. The devices sum the gradient of the proxies meanwhile.
func (f *fusion) endTotals(all ...*rowSums) error {
	if err := f.sumProxies(); err != nil {
		return err
	}
	for _, x := range all {
		if x.arriving != nil {
			if err := errors.Join(x.arriving.arrive(), f.check(x.arriving)); err != nil {
				return err
			}
		}
		// Scatter adds the other workers' sums to this worker's rows. It is nil if the run has a single worker.
		if f.Scatter == nil {
			continue
		}
		if err := f.Scatter(x.what, x.home, len(x.home)/f.Batch.Size()); err != nil {
			return err
		}
	}
	return nil
}

// lendShard starts to copy the sums of the rows of the worker's shard i to its device, for an invocation.
func (f *fusion) lendShard(v *invocation, x *rowSums, i int, c *comparison) handle {
	size := len(x.home) / f.training.Shards
	sent, err := lendForStep(c.replica.gradients, c.client, x.home[(f.First+i)*size:][:size])
	v.err = errors.Join(v.err, err)
	v.own = append(v.own, sent)
	return sent
}

// forShard returns a vector of all rows on the device of the worker's shard i, in which at least that shard's rows are valid. Only these
// rows are uploaded. The device pads them, so that the next program is the same for any number of workers. The caller frees temporary.
func (f *fusion) forShard(x *rowSums, i int, c *comparison) (all, temporary handle, err error) {
	if x.onDevice != nil {
		return x.onDevice[i%len(x.onDevice)], nil, nil
	}
	size := len(x.home) / f.training.Shards
	v := newInvocation(c.client)
	values, first := v.argument("i64", size, f.lendShard(v, x, i, c)), v.constant((f.First+i)*size)
	results, err := v.start(c.once(purpose{name: "pad a shard", sizes: [4]int{len(x.home), size}}, func() program {
		return v.program(v.amongZeros(len(x.home), first, values))
	}))
	if err != nil {
		return nil, nil, err
	}
	return results[0], results[0], nil
}

// totalAmongDevices gives every device the sum over all devices, without the host. The range of the summands is checked later.
func (f *fusion) totalAmongDevices(sums []*sum) ([]handle, error) {
	if f.link != nil {
		return f.totalOverLink(sums)
	}
	if x := sums[0]; len(sums) == 1 {
		if x.shard != nil {
			if err := f.accumulate(x, false); err != nil {
				return nil, err
			}
		}
		return []handle{x.whole}, f.checkLater(x.largest)
	}
	arguments, s, err := f.summands(sums, false)
	if err != nil {
		return nil, err
	}
	key := purpose{"all-reduce", [4]int{len(sums)}, fmt.Sprint([]summand{s})}
	results, err := f.onAll(f.once(key, func() program { return allReduce(len(sums), s) }), arguments)
	if err != nil {
		return nil, err
	}
	return column(results, 0), f.checkLater(results[0][1])
}

// addOnHost writes the sum over all devices to home, for devices that cannot add it up themselves.
func (f *fusion) addOnHost(home []int64, sums []*sum) error {
	clear(home)
	one := make([]int64, len(home))
	for d, x := range sums {
		if x.shard != nil {
			if err := f.own[d].accumulate(x, false); err != nil {
				return err
			}
		}
		if x.whole == nil { // the device has no shard of the loss
			continue
		}
		if err := errors.Join(f.carry(one, sums[d:d+1]), x.arrive(), f.check(x)); err != nil {
			return err
		}
		for i, v := range one {
			home[i] += v
		}
	}
	return nil
}
