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
//
// An exactSum is one device's sum over its shards. Its part is the range of weights that it covers. Its shardFloats has gradients that
// are not converted yet, integers has the sum so far, and largestBits has the largest magnitude among the summands, as the bits of a
// float. All three are buffers on the device, and may be nil. An all-reduce is overlapped if the devices have other work during it,
// and blocking if they do not.

// Begin implements gpulink.Link. It makes the step that the replicas have just begun sum over the link.
func (l *link) Begin() {
	l.queuedSums = 0
	for _, device := range l.devices {
		device.link = l
	}
}

// Start implements gpulink.Link. It queues the all-reduce of each sum that is not queued yet, and whose weights all lie at the index
// firstWeight or later. The sums are in the order of the backward pass, the last layers first. Each sum is a separate collective, so all
// workers run the same collectives, however their calls of Start divide the gradients.
func (l *link) Start(firstWeight int) (err error) {
	defer nameStage(&err, "summing gradients") // This prefixes an error with the engine and the stage.
	// All devices have the same list of sums, so the first device stands for all.
	for ; l.queuedSums < len(l.devices[0].sums); l.queuedSums++ {
		sums := make([]*exactSum, len(l.devices))
		for d, device := range l.devices {
			sums[d] = &device.sums[l.queuedSums]
		}
		if sums[0].part.Lo < firstWeight {
			return nil
		}
		// The backward passes of all shards must have been launched, though they need not have ended.
		if slices.ContainsFunc(sums, func(x *exactSum) bool { return x.shardsLeft > 0 }) {
			return fmt.Errorf("the gradients %v are not complete", sums[0].part)
		}
		if err := l.allReduceSum(sums, overlapped); err != nil {
			return err
		}
	}
	return nil
}

// allReduceSum queues the all-reduce that replaces each device's own sum by the sum over all workers. sums has one for each device.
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
	// The call replaces each vector by the buffer of the result, or by nil after an error. So they are stored back in either case.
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
	// The program has two results: a vector of zeros, and 0 as their largest magnitude.
	zeros, err := g.run(g.programFor(programKey{name: "nothing", sizes: [4]int{x.size()}}, func() program { return zeroSummandProgram(x.size()) }))
	if err == nil {
		x.integers, x.largestBits = zeros[0], zeros[1]
	}
	return err
}

// Wait implements gpulink.Link. It waits for the backward pass on the worker's devices, calls onComputed, and then waits for the sums.
// It returns exact.ErrRange if this worker's summands were out of range.
func (l *link) Wait(onComputed func()) (err error) {
	defer nameStage(&err, "summing gradients")
	// The largest summand of a device is known only once its backward pass has ended, so the wait for it is also the wait for that pass.
	// The elements of largest are no real sums. Each only carries one device's largest magnitude to the host, for checkRange.
	largest := make([]exactSum, len(l.devices))
	for d := range largest {
		err = errors.Join(err, l.fetchLargest(d, &largest[d]))
	}
	// NCCL cannot tell that a program has failed to compute a summand, so awaitInputs asks those programs for their errors.
	err = errors.Join(err, l.awaitInputs())
	// Even after an error, every download is awaited before its buffer is freed.
	for d := range largest {
		err = errors.Join(err, largest[d].awaitDownloads())
		l.free(largest[d].largestBits)
	}
	if err != nil {
		return err
	}
	onComputed()
	err = l.awaitSums()
	for d, device := range l.devices {
		err = cmp.Or(err, device.checkRange(&largest[d]))
	}
	return err
}

// fetchLargest starts to download the largest magnitude among all summands of device d in this step, into x.hostLargest.
// The caller must await the download, and free x.largestBits.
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
	// The program takes the maximum of known magnitudes. nil says that it has no vectors of floats to search as well.
	p := device.programFor(key, func() program { return largestProgram(nil, len(magnitudes)) })
	x.largestBits, err = device.runSingle(p, magnitudes...)
	if err != nil {
		return err
	}
	x.hostLargest = make([]int32, 1)
	return startDownload(&x.downloads, device.client, x.hostLargest, x.largestBits)
}

// gatherOverLink is gatherBatch over a link: it returns a vector of the whole batch for each device. A shard has shardSize floats.
// Each device puts its shards into a vector of zeros, and the vectors are summed. So workers may have any number of shards. The floats
// are added as the integers of their bits, which keeps them exact. The vectors are temporaries, which the end of the fused step frees.
//
// f.comparisons has an entry for each of the worker's devices, and serves here only to reach them.
func (f *fusion) gatherOverLink(ownShards []handle, shardSize int) ([]handle, error) {
	batch, total := make([]handle, len(f.comparisons)), shardSize*f.training.Shards
	defer func() { f.temporaries = append(f.temporaries, batch...) }()
	err := onEachDevice(f.comparisons, func(d int, c *comparison) error {
		call := newInvocation(c.client)
		var offsets, shards []tensor
		// The worker's shards go to its devices in turn, and its shard i is shard f.First+i of the batch.
		// The offsets are arguments, so that the same program serves wherever the shards lie in the batch.
		for i := d; i < len(ownShards); i += len(f.comparisons) {
			offsets = append(offsets, call.scalarArgument((f.First+i)*shardSize))
			shards = append(shards, call.argument("f32", shardSize, ownShards[i]))
		}
		results, err := call.start(c.programFor(programKey{name: "shards among zeros", sizes: [4]int{total, shardSize, len(shards)}}, func() program {
			x := call.constant(tensor{dtype: "f32", dims: []int{total}}, 0)
			for i, shard := range shards {
				x = call.insert(x, offsets[i], shard)
			}
			return call.program(x)
		}))
		if err == nil {
			batch[d] = results[0]
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return batch, allReduceOver[float32](f.link, batch, total, blocking)
}

// totalOverLink gives every device the sum over the devices of all workers, as totalAmongDevices does for a single worker. sums has
// each device's own sum of the rows' gradients. The result has each device's integers, which still belong to its sum.
func (f *fusion) totalOverLink(sums []*exactSum) (totals []handle, err error) {
	err = onEachDevice(f.comparisons, func(d int, c *comparison) error { return c.ensureIntegers(sums[d]) })
	if err == nil {
		err = f.link.allReduceSum(sums, blocking)
	}
	if err != nil {
		return nil, err
	}
	for d, x := range sums {
		totals = append(totals, x.integers)
		// The link takes over the largest magnitude, so that Wait checks its range and frees it.
		f.link.rowLargestBits[d] = append(f.link.rowLargestBits[d], x.largestBits)
		x.largestBits = nil
	}
	return totals, nil
}
