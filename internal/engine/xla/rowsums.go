package xla

import (
	"errors"
	"fmt"
)

// In a fused step (type fusion), the loss of each shard has a gradient for every row of the batch. Each device sums these over its own
// shards, in an exactSum. This file adds up those sums into a total, in one of three ways:
//
//   - If the devices exchange rows without the host (exchangesWithoutHost), an all-reduce leaves the total on every device.
//   - Otherwise, joined devices reduce-scatter it, and each downloads its share to the host.
//   - Otherwise the host downloads the sum of each device, and adds them itself.
//
// A step calls startTotal for each gradient, then endTotals, and then takes each shard's rows for its backward pass.

// rowSums is a gradient with respect to all rows of the batch, summed exactly over all shards, in a fused step. If there are other
// workers, only this worker's rows are complete.
type rowSums struct {
	what           string    // names the sum when the workers exchange it
	onDevice       []handle  // by device; nil if the sums pass through the host
	onHost         []int64   // the sums on the host, if onDevice is nil
	downloadingSum *exactSum // tracks the downloads to onHost, if they are still running
}

// startTotal begins to add up comparison.sums[index] over all devices, where index is embeddingsSum or partnersSum. If the sum passes
// through the host, it is collected in onHost, or in a new slice if that is nil.
func (f *fusion) startTotal(what string, index int, onHost []int64) (x *rowSums, err error) {
	sums := make([]*exactSum, len(f.comparisons))
	for d, c := range f.comparisons {
		sums[d] = c.sums[index]
	}
	x = &rowSums{what: what, onHost: onHost}
	if f.exchangesWithoutHost() {
		x.onDevice, err = f.totalAmongDevices(sums)
		return x, err
	}
	if onHost == nil {
		x.onHost = make([]int64, sums[0].size())
	}
	// Devices that cannot sum among themselves, or whose sum is too short to be split into shares, leave the addition to the host.
	if !f.joined || len(x.onHost) < len(sums) {
		return x, f.addOnHost(x.onHost, sums)
	}
	if err := f.reduceScatterSum(sums, noRounding); err != nil {
		return nil, err
	}
	x.downloadingSum = sums[0]
	return x, f.downloadShares(x.onHost, sums) // each device copies its share
}

// endTotals completes the sums that startTotal has begun. The devices sum the gradient of the proxies meanwhile.
func (f *fusion) endTotals(all ...*rowSums) error {
	if err := f.sumProxies(); err != nil {
		return err
	}
	for _, x := range all {
		if x.downloadingSum != nil {
			if err := errors.Join(x.downloadingSum.awaitDownloads(), f.checkRange(x.downloadingSum)); err != nil {
				return err
			}
		}
		// Scatter adds the other workers' sums to this worker's rows. It is nil if the run has a single worker.
		if f.Scatter == nil {
			continue
		}
		valuesPerRow := len(x.onHost) / f.Batch.Size()
		if err := f.Scatter(x.what, x.onHost, valuesPerRow); err != nil {
			return err
		}
	}
	return nil
}

// uploadShardSums starts to copy the sums of the rows of the worker's shard i to its device, for an invocation.
func (f *fusion) uploadShardSums(v *invocation, x *rowSums, i int, c *comparison) handle {
	size := len(x.onHost) / f.training.Shards
	offset := (f.First + i) * size // The worker's shard i is shard First+i of the batch.
	sent, err := uploadForStep(c.replica.gradients, c.client, x.onHost[offset:][:size])
	v.err = errors.Join(v.err, err)
	v.temporaries = append(v.temporaries, sent)
	return sent
}

// sumsForShard returns a vector of all rows on the device of the worker's shard i, in which at least that shard's rows are valid. Only these
// rows are uploaded. The device pads them, so that the next program is the same for any number of workers. The caller frees temporary.
// That is the vector itself if this call has made it, and nil if the vector belongs to x.
func (f *fusion) sumsForShard(x *rowSums, i int, c *comparison) (all, temporary handle, err error) {
	if x.onDevice != nil {
		return x.onDevice[i%len(x.onDevice)], nil, nil // The shards go to the devices round-robin.
	}
	size := len(x.onHost) / f.training.Shards
	v := newInvocation(c.client)
	values := v.argument("i64", size, f.uploadShardSums(v, x, i, c))
	offset := v.scalarArgument((f.First + i) * size)
	results, err := v.start(c.programFor(programKey{name: "pad a shard", sizes: [4]int{len(x.onHost), size}}, func() program {
		return v.program(v.amongZeros(len(x.onHost), offset, values))
	}))
	if err != nil {
		return nil, nil, err
	}
	return results[0], results[0], nil
}

// totalAmongDevices gives every device the sum over all devices, without the host. The range of the summands is checked later.
func (f *fusion) totalAmongDevices(sums []*exactSum) ([]handle, error) {
	if f.link != nil {
		return f.totalOverLink(sums)
	}
	// The sum of a single device is already the total.
	if len(sums) == 1 {
		x := sums[0]
		if x.shardFloats != nil { // A shard's gradient is still in floats, and must first be added to the integers.
			if err := f.accumulate(x, noRounding); err != nil {
				return nil, err
			}
		}
		return []handle{x.integers}, f.checkLater(x.largestBits)
	}
	arguments, s, err := f.summandBuffers(sums, noRounding)
	if err != nil {
		return nil, err
	}
	key := programKey{"all-reduce", [4]int{len(sums)}, fmt.Sprint([]summand{s})}
	results, err := f.runOnDevices(f.programFor(key, func() program { return allReduceProgram(len(sums), s) }), arguments)
	if err != nil {
		return nil, err
	}
	// Each device has two results: the total, and the largest magnitude among all summands, which is the same on all devices.
	return column(results, 0), f.checkLater(results[0][1])
}

// addOnHost writes the sum over all devices to onHost, for devices that cannot add it up themselves.
func (f *fusion) addOnHost(onHost []int64, sums []*exactSum) error {
	clear(onHost)
	deviceSum := make([]int64, len(onHost))
	for d, x := range sums {
		if x.shardFloats != nil {
			if err := f.comparisons[d].accumulate(x, noRounding); err != nil {
				return err
			}
		}
		if x.integers == nil { // the device has no shard of the loss
			continue
		}
		if err := errors.Join(f.downloadShares(deviceSum, sums[d:d+1]), x.awaitDownloads(), f.checkRange(x)); err != nil {
			return err
		}
		for i, v := range deviceSum {
			onHost[i] += v
		}
	}
	return nil
}
