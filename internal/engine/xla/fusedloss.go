package xla

import (
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
)

// A fused step that mixes no images or feature maps runs the same programs as a step that is not fused, and so computes the same bits.
// The embeddings and their gradients pass from one program to the next on the devices. The type fusion (fusion.go) is such a
// step of one worker. The worker has Count shards, and its shard i is shard First+i of the batch. First, Count, Batch,
// Rows, Maps and Head come from the embedded mixpool.Step.
//
// A tape is what a forward pass keeps for its backward pass. f.eachShard calls a function for each of the worker's shards, with the
// comparison c of the shard's device, through which that device is reached. The handles that the function returns live until f.end.

// FusesLoss implements mixpool.Device. It reports whether the loss has a program, and the comparison fits the device.
func (a accelerator) FusesLoss(c engine.Comparison) bool {
	return a.loss != nil && comparisonWithoutFactors(a.replica, c).fits()
}

// fuseLoss is Fuse for a step that mixes no images or feature maps. It queues the head of each shard, the loss, the sum of the gradients
// with respect to the embeddings, and the heads' backward passes. It returns the gradient with respect to each shard's feature maps.
// The caller releases these, also after an error. finish waits for the shards' losses, and returns them.
func (a accelerator) fuseLoss(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	f := a.newFusion(s)
	const withPartners = false // no feature maps are mixed
	// Each device gets its own copy of the comparison, with empty sums for the gradients.
	f.copyComparisonToDevices(newComparison(f.replica, f.Comparison), withPartners)
	defer f.end() // This frees the temporary buffers, or defers that for those which are still in use.
	heads := make([]*tape, s.Count)
	defer releaseTapes(heads)
	embeddings, err := f.forwardHeads(heads)
	if err != nil {
		return nil, nil, err
	}
	values, err := f.compareEmbeddings(embeddings)
	if err != nil {
		return nil, nil, err
	}
	// The gradients with respect to the embeddings are summed over all devices and workers. embeddingsSum selects them among
	// the sums of a comparison. s.Rows receives the totals if they pass through the host. endTotals completes what startTotal begins.
	dEmbeddings, err := f.startTotal("embedding gradients", embeddingsSum, s.Rows)
	if err == nil {
		err = f.endTotals(dEmbeddings)
	}
	if err != nil {
		return nil, nil, err
	}
	dMaps, err = f.backwardTapes(heads, dEmbeddings)
	return dMaps, func() ([]engine.Value, error) { return f.finish(values) }, err
}

// releaseTapes releases the tapes that are not nil.
func releaseTapes(tapes []*tape) {
	for _, t := range tapes {
		if t != nil {
			t.Release()
		}
	}
}

// forwardHeads launches the head for each of the worker's shards. It stores the tapes in heads, and returns each shard's embeddings.
func (f *fusion) forwardHeads(heads []*tape) ([]handle, error) {
	results, err := f.eachShard(func(i int, c *comparison) ([]handle, error) {
		opt := f.Head(i) // These are the options of the shard's forward pass.
		// The tape keeps the embeddings on the device. Its input f.Maps[i] is the shard's feature maps, which are there already.
		heads[i] = &tape{replica: c.replica, network: c.network, mode: opt.Mode, rows: f.shardRows, keepsEmbeddingsOnDevice: true}
		err := heads[i].forward(f.Maps[i].(*rows), opt)
		return []handle{heads[i].embeddings}, err
	})
	if err != nil {
		return nil, err
	}
	return column(results, 0), nil // This takes each shard's only handle.
}

// backwardTapes launches the backward pass through each shard's head, and returns the gradients with respect to the feature maps.
func (f *fusion) backwardTapes(heads []*tape, dEmbeddings *rowSums) ([]engine.DeviceRows, error) {
	dMaps := make([]engine.DeviceRows, f.Count)
	_, err := f.eachShard(func(i int, c *comparison) ([]handle, error) {
		dShard, err := f.gradientOfShard(c, i, dEmbeddings)
		if err != nil {
			return nil, err
		}
		// The pass reads the embeddings' gradient from DeviceOut, and stores the feature maps' gradient in DeviceMaps. So it needs
		// no gradient from the host (nil). Whole adds the head's gradients to the exact sums, since they are complete for this shard.
		opt := engine.Backward{Stages: engine.HeadOnly, Whole: true, DeviceOut: &rows{on: c.client, values: dShard[0]}, DeviceMaps: &dMaps[i]}
		_, err = c.Backward(heads[i], nil, opt)
		return dShard, err // Returning the buffer makes f.end free it.
	})
	return dMaps, err
}

// compareEmbeddings gathers the embeddings of the worker's shards, and starts their loss. It returns the loss of each shard, which is
// still being downloaded: only fusion.finish may read the values.
func (f *fusion) compareEmbeddings(shardEmbeddings []handle) (values []shardValue, err error) {
	embeddings, err := f.gatherEmbeddings(shardEmbeddings) // The result has, for each device, those of the whole batch.
	if err != nil {
		return nil, err
	}
	// A loss that is a mean over its non-zero summands must count them first. countFurtherTerms does the same for the further losses of a sum.
	if first := f.comparisons[0]; first.needsCounts {
		if err := first.countNonZeroSummands(f.comparisons); err != nil {
			return nil, err
		}
	}
	if err := countFurtherTerms(f.comparisons); err != nil {
		return nil, err
	}
	// addAllTerms launches every loss of the sum for the anchors of a shard, and adds its gradients to the comparison's sums.
	losses, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return c.addAllTerms(f.First + i) })
	if err != nil {
		return nil, err
	}
	// Embeddings that have not passed through the host are downloaded, since the caller expects them in Batch.Embeddings.
	if f.exchangesWithoutHost() {
		err = downloadLater(f, f.Batch.Embeddings, embeddings[0])
	}
	values = make([]shardValue, f.Count) // reportLosses starts the downloads into these.
	return values, errors.Join(err, f.reportLosses(values, losses))
}

// gradientOfShard returns the rows of the worker's shard i, as floats, from the exact sums of the gradients with respect to all
// embeddings. The result is a single buffer on the device of c.
func (f *fusion) gradientOfShard(c *comparison, i int, sums *rowSums) ([]handle, error) {
	size := f.shardRows * f.Batch.Dim
	// v.argument declares an input of the program by its type and length, and binds a buffer to it. programFor writes the program only
	// the first time that it sees a key. fromUnits converts the integers of exact sums to floats.
	v := newInvocation(c.client)
	// Sums that were totalled through the host are not on the device, so the shard's part of them is uploaded.
	if sums.onDevice == nil {
		shardSums := v.argument("i64", size, f.uploadShardSums(v, sums, i, c))
		return v.start(c.programFor(programKey{name: "floats of a shard", sizes: [4]int{size}}, func() program { return v.program(v.fromUnits(shardSums)) }))
	}
	// Otherwise the program cuts the shard's part out of the sums of the whole batch, which are as long as f.Rows.
	device := i % len(sums.onDevice) // shards go to the devices round-robin
	batchSums := v.argument("i64", len(f.Rows), sums.onDevice[device])
	first := v.scalarArgument((f.First + i) * size) // The offset is an argument, so that one program serves all shards.
	return v.start(c.programFor(programKey{name: "gradient of a shard", sizes: [4]int{len(f.Rows), size}}, func() program {
		return v.program(v.fromUnits(v.dynamicSlice(batchSums, v.reshape(first), size)))
	}))
}
