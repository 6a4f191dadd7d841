package xla

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A step over a link sums the embeddings, their gradients, and each leg's gradients as soon as the leg is launched. Every device then has
// all sums, as the devices of a single worker do. Each worker checks the range of its own summands, and tells the others the result.
//
// In each step, the worker calls the link's Begin, then Start as gradients become complete, and Wait at the end. These three sum the
// gradients of the weights. The methods of fusion, at the end of the file, sum the embeddings and their gradients (the rows' gradients).
// l.devices has a replica for each of the worker's own devices, and each replica embeds a gradients, which holds its sums.

// Begin implements gpulink.Link. It makes the step that the replicas have just begun sum over the link.
func (l *link) Begin() {
	l.queuedSums = 0
	for _, device := range l.devices {
		device.link = l
	}
}

// Start implements gpulink.Link. It queues the all-reduce of each sum that is not queued yet, and whose weights lie at the index from
// or later. The sums are in the order of the backward pass, the last layers first. Each sum is a separate collective, so all
// workers run the same collectives, however their calls of Start divide the gradients.
func (l *link) Start(from int) (err error) {
	defer nameStage(&err, "summing gradients")
	for ; l.queuedSums < len(l.devices[0].sums); l.queuedSums++ {
		sums := make([]*exactSum, len(l.devices))
		for d, device := range l.devices {
			sums[d] = &device.sums[l.queuedSums]
		}
		if sums[0].part.Lo < from {
			return nil
		}
		if slices.ContainsFunc(sums, func(x *exactSum) bool { return x.shardsLeft > 0 }) {
			return fmt.Errorf("the gradients %v are not complete", sums[0].part)
		}
		if err := l.allReduceSum(sums, overlapped); err != nil {
			return err
		}
	}
	return nil
}

// allReduceSum replaces each device's own sum by the sum over all workers.
func (l *link) allReduceSum(sums []*exactSum, mode sumMode) error {
	for d, x := range sums {
		if err := l.devices[d].ensureIntegers(x); err != nil {
			return err
		}
	}
	vectors := make([]handle, len(sums))
	for d, x := range sums {
		vectors[d] = x.integers
	}
	err := allReduceOver[int64](l, vectors, sums[0].size(), mode)
	for d, x := range sums {
		x.integers = vectors[d]
	}
	return err
}

// ensureIntegers converts all that this device adds to a sum to x.integers. These are zeros if the device had no shard.
func (g *gradients) ensureIntegers(x *exactSum) error {
	if x.shardFloats != nil {
		return g.accumulate(x, noRounding)
	}
	if x.integers != nil {
		return nil
	}
	zeros, err := g.run(g.programFor(programKey{name: "nothing", sizes: [4]int{x.size()}}, func() program { return zeroSummandProgram(x.size()) }))
	if err == nil {
		x.integers, x.largestBits = zeros[0], zeros[1]
	}
	return err
}

// Wait implements gpulink.Link. It waits for the backward pass on the worker's devices, calls computed, and then waits for the sums.
// It returns exact.ErrRange if this worker's summands were out of range.
func (l *link) Wait(computed func()) (err error) {
	defer nameStage(&err, "summing gradients")
	// The largest summand of a device is known only once its backward pass has ended, so the wait for it is also the wait for that pass.
	// The elements of largest are no real sums. Each only carries one device's largest magnitude to the host, for checkRange.
	largest := make([]exactSum, len(l.devices))
	for d := range largest {
		err = errors.Join(err, l.fetchLargest(d, &largest[d]))
	}
	err = errors.Join(err, l.awaitInputs())
	for d := range largest {
		err = errors.Join(err, largest[d].awaitDownloads())
		l.free(largest[d].largestBits)
	}
	if err != nil {
		return err
	}
	computed()
	err = l.awaitSums()
	for d, device := range l.devices {
		err = cmp.Or(err, device.checkRange(&largest[d]))
	}
	return err
}

// fetchLargest starts to download the largest magnitude among all summands of device d in this step, into x.hostLargest.
func (l *link) fetchLargest(d int, x *exactSum) (err error) {
	device := l.devices[d]
	// The list begins with the magnitudes of the rows' gradients, and only these are freed here. Those of the weights' gradients,
	// which are appended after the defer has taken its arguments, still belong to their sums.
	magnitudes := l.rowLargestBits[d]
	l.rowLargestBits[d] = nil
	defer l.free(magnitudes...)
	for _, summed := range device.sums[:l.queuedSums] {
		magnitudes = append(magnitudes, summed.largestBits)
	}
	key := programKey{name: "largest of sums", sizes: [4]int{len(magnitudes)}}
	p := device.programFor(key, func() program { return largestProgram(nil, len(magnitudes)) })
	x.largestBits, err = device.runSingle(p, magnitudes...)
	if err != nil {
		return err
	}
	x.hostLargest = make([]int32, 1)
	return startDownload(&x.downloads, device.client, x.hostLargest, x.largestBits)
}

// gatherOverLink is gatherBatch over a link: it returns a vector of the whole batch for each device. A shard has size floats. Each device
// puts its shards into a vector of zeros, and the vectors are summed. So workers may have any number of shards.
func (f *fusion) gatherOverLink(ownShards []handle, size int) ([]handle, error) {
	batch, n := make([]handle, len(f.comparisons)), size*f.training.Shards
	defer func() { f.temporaries = append(f.temporaries, batch...) }()
	err := eachDevice(f.comparisons, func(d int, c *comparison) error {
		v := newInvocation(c.client)
		var offsets, shards []tensor
		// The worker's shards go to its devices in turn, and its shard i is shard f.First+i of the batch.
		for i := d; i < len(ownShards); i += len(f.comparisons) {
			offsets = append(offsets, v.scalarArgument((f.First+i)*size))
			shards = append(shards, v.argument("f32", size, ownShards[i]))
		}
		results, err := v.start(c.programFor(programKey{name: "shards among zeros", sizes: [4]int{n, size, len(shards)}}, func() program {
			x := v.constant(tensor{dtype: "f32", dims: []int{n}}, 0)
			for i, shard := range shards {
				x = v.insert(x, offsets[i], shard)
			}
			return v.program(x)
		}))
		if err == nil {
			batch[d] = results[0]
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return batch, allReduceOver[float32](f.link, batch, n, blocking)
}

// totalOverLink gives every device the sum over the devices of all workers, as totalAmongDevices does for a single worker. sums has
// each device's own sum. Wait checks the range of the summands.
func (f *fusion) totalOverLink(sums []*exactSum) (all []handle, err error) {
	err = eachDevice(f.comparisons, func(d int, c *comparison) error { return c.ensureIntegers(sums[d]) })
	if err == nil {
		err = f.link.allReduceSum(sums, blocking)
	}
	if err != nil {
		return nil, err
	}
	for d, x := range sums {
		all = append(all, x.integers)
		f.link.rowLargestBits[d] = append(f.link.rowLargestBits[d], x.largestBits)
		x.largestBits = nil
	}
	return all, nil
}
