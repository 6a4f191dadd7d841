package xla

import (
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// This file launches the fused step (fusion.go) of feature mixup with all negatives, and fusedprograms.go writes its programs. The
// programs are the same for any number of workers and devices. A shard has n rows, the batch has N, and a feature map has F values.
//
//  1. Each shard's feature maps [n, F] pass through the head, which gives its embeddings [n, Dim].
//  2. Every device gathers the embeddings of the batch [N, Dim]. If mixes cross shards, it also gathers the feature maps [N, F].
//  3. If the loss is a mean over its non-zero summands, each shard counts them, and every device gathers the counts.
//  4. Each shard mixes its feature maps with their partners, and computes the loss and its backward pass.
//  5. The gradients with respect to the embeddings and the partners are summed exactly over all shards.
//  6. Each shard's backward pass through the head gives the gradient with respect to its feature maps [n, F].
//
// Slices by shard are indexed by the worker's own shards. The worker's shard i is shard f.First+i of the batch. The shards go to the
// devices round-robin, and f.comparisons has one comparison for each device. eachShard calls a function with each shard's index and its
// device's comparison, and collects the buffers that it returns. column then picks one of these buffers for all shards.
//
// A fusion embeds the first device's replica, and the mixpool.Step that describes the work. Count (the number of own shards), First,
// Batch, Mix, Rows, Pairs, ClassRows and WithinShards are fields of that Step.
//
// The loss may be a sum of several losses, which are its terms. Only the first term sees mixes. The summands that stage 3 counts are
// the parts of that one term, such as its pairs; summandKinds is the number of kinds of summand.

// mixupResult is what stage 4 gives for one shard. All buffers are on the shard's device.
type mixupResult struct {
	loss  handle // the clean and the mixed loss of the first term
	dMaps handle // [n, F]: the gradient that the shard's feature maps get from the shard's own mixes
	dHead handle // the gradient that the head's parameters get from these mixes; nil if the head has no parameters
}

// fuseMixup is Fuse for a step that mixes feature maps with all negatives. It queues the programs, and returns the gradient with respect
// to each shard's feature maps. finish waits for the shards' losses, and returns them.
func (a accelerator) fuseMixup(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	f := a.newFusion(s)
	// Each device gets a copy of the comparison, with exact sums for the gradients. It needs one for the partners only if mixes
	// cross shards. end frees the buffers of the step.
	f.copyComparisonToDevices(f.mixupComparison(), f.crossesShards())
	defer f.end()
	maps := make([]handle, s.Count)
	for i, x := range s.Maps {
		maps[i] = x.(*rows).values
	}
	partners, err := f.embedAndGather(maps)
	if err != nil {
		return nil, nil, err
	}
	// The losses arrive here by downloads, for each shard and term. They are valid only once finish has waited for these.
	losses := make([]shardValue, s.Count)
	if err := f.launchFurtherTerms(losses); err != nil {
		return nil, nil, err
	}
	mixups, err := f.mixShards(maps, partners)
	if err != nil {
		return nil, nil, err
	}
	const firstTerm = 0
	for i, mixup := range mixups {
		err = errors.Join(err, downloadLater(f, losses[i][firstTerm][:], mixup.loss))
	}
	if err == nil {
		dMaps, err = f.backwardHeads(maps, mixups)
	}
	return dMaps, func() ([]engine.Value, error) { return f.finish(losses) }, err
}

// embedAndGather launches stages 1 and 2. It returns the feature maps of the whole batch, by device. These are nil unless mixes
// cross shards.
func (f *fusion) embedAndGather(maps []handle) (partners []handle, err error) {
	embeddings, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return f.embed(c, f.First+i, maps[i]) })
	if err != nil {
		return nil, err
	}
	// gatherEmbeddings stores the result in each device's comparison, where the loss finds it.
	if _, err := f.gatherEmbeddings(column(embeddings, 0)); err != nil {
		return nil, err
	}
	if !f.crossesShards() {
		return make([]handle, len(f.comparisons)), nil
	}
	// The text names the exchange among the workers. With nil, gatherBatch allocates a vector on the host if it needs one.
	return f.gatherBatch("feature maps", maps, f.network.Features.Size(), nil)
}

// mixShards launches stages 3 and 4, and returns the result of each shard. maps is by shard, and partners is by device.
func (f *fusion) mixShards(maps, partners []handle) (mixups []mixupResult, err error) {
	counts := make([]handle, len(f.comparisons)) // by device; nil unless stage 3 has run
	launchShard := func(i int, c *comparison) ([]handle, error) {
		device := i % len(f.comparisons)
		return f.mixAndCompare(c, f.First+i, maps[i], partners[device], counts[device])
	}
	// launchShard serves both stages. It runs the program that only counts while needsCounts is set, and afterwards sees the new counts.
	if f.comparisons[0].needsCounts {
		counts, err = f.countSummands(launchShard)
		if err != nil {
			return nil, err
		}
	}
	results, err := f.eachShard(launchShard)
	if err != nil {
		return nil, err
	}
	// mixAndCompare returns its buffers in the order of the fields of mixupResult.
	mixups = make([]mixupResult, len(results))
	for i, buffers := range results {
		mixups[i] = mixupResult{loss: buffers[0], dMaps: buffers[1]}
		if len(buffers) > 2 {
			mixups[i].dHead = buffers[2]
		}
	}
	return mixups, nil
}

// launchFurtherTerms launches the terms of a sum of losses that follow the first (lossterms.go), and starts to download their values
// into values, by shard. These terms see no mixes. Their gradients go into the same exact sums as those of the first term.
func (f *fusion) launchFurtherTerms(values []shardValue) error {
	if len(f.comparisons[0].furtherTerms) == 0 {
		return nil
	}
	// countFurtherTerms is like stage 3, for each further term that is a mean over its non-zero summands.
	if err := countFurtherTerms(f.comparisons); err != nil {
		return err
	}
	losses, err := f.eachShard(func(i int, c *comparison) ([]handle, error) { return c.addFurtherTerms(f.First + i) })
	if err != nil {
		return err
	}
	return f.reportLosses(values, losses)
}

// sumRowGradients launches stage 5. It returns the gradients with respect to the embeddings [N, Dim] and to the partners [N, F]. The
// latter is nil unless mixes cross shards.
func (f *fusion) sumRowGradients() (dEmbeddings, dPartners *rowSums, err error) {
	// startTotal begins to add up the entry of comparison.sums with the given index over all devices. If the sum passes through the
	// host, it is collected in f.Rows. endTotals waits for that, adds the other workers' sums, and also sums the proxies' gradients.
	dEmbeddings, err = f.startTotal("embedding gradients", embeddingsSum, f.Rows)
	if err != nil {
		return nil, nil, err
	}
	if !f.crossesShards() {
		return dEmbeddings, nil, f.endTotals(dEmbeddings)
	}
	partnersSum := len(f.comparisons[0].sums) - 1 // The sum for the partners is the last, after that for the proxies, if any.
	dPartners, err = f.startTotal("feature gradients", partnersSum, nil)
	if err != nil {
		return nil, nil, err
	}
	return dEmbeddings, dPartners, f.endTotals(dEmbeddings, dPartners)
}

// backwardHeads launches stages 5 and 6, and returns the gradient with respect to each shard's feature maps.
func (f *fusion) backwardHeads(maps []handle, mixups []mixupResult) ([]engine.DeviceRows, error) {
	embeddingSums, partnerSums, err := f.sumRowGradients()
	if err != nil {
		return nil, err
	}
	dMaps := make([]engine.DeviceRows, f.Count)
	_, err = f.eachShard(func(i int, c *comparison) ([]handle, error) {
		// sumsForShard returns the sums on the shard's device. Its second result is the buffer to free, or nil if it has made none.
		dEmbeddings, embeddingsTemporary, err := f.sumsForShard(embeddingSums, i, c)
		if err != nil {
			return nil, err
		}
		defer f.free(embeddingsTemporary)
		var dPartners, partnersTemporary handle
		if partnerSums != nil {
			dPartners, partnersTemporary, err = f.sumsForShard(partnerSums, i, c)
			if err != nil {
				return nil, err
			}
			defer f.free(partnersTemporary)
		}
		gradient, err := f.backwardHead(c, f.First+i, maps[i], mixups[i], dEmbeddings, dPartners)
		if gradient != nil {
			dMaps[i] = &rows{on: c.client, n: f.shardRows, shape: f.network.Features, values: gradient}
		}
		return nil, err // the gradient is not returned here, since eachShard would free it with the step
	})
	return dMaps, err
}

// countSummands launches stage 3, and returns the counts of all shards [N, summandKinds], by device. launchShard runs the program that only
// counts as long as comparison.needsCounts is set, which countSummands then clears.
func (f *fusion) countSummands(launchShard func(i int, c *comparison) ([]handle, error)) ([]handle, error) {
	shardCounts, err := f.eachShard(launchShard)
	if err != nil {
		return nil, err
	}
	for _, c := range f.comparisons {
		c.needsCounts = false
	}
	return f.gatherBatch("term counts", column(shardCounts, 0), summandKinds, nil)
}

// crossesShards reports whether an image can be mixed with partners from other shards.
func (f *fusion) crossesShards() bool { return !f.WithinShards && f.training.Shards > 1 }

// mixupComparison returns the comparison for a step whose devices make the mixes themselves.
func (f *fusion) mixupComparison() *comparison {
	// A non-nil Mix.Rows tells the loss that it gets the mixes as rows, and need not mix embeddings itself. The list of their pairs stays
	// empty, unless the loss's normalising factors depend on it (CountsMixes).
	f.Mix.Rows = &metrix.MixedRows{}
	if f.loss.CountsMixes(f.Mix) {
		f.Mix.Rows = f.Pairs()
	}
	// f.Comparison is the engine's description of the batch and its mix, and x is this package's form of it.
	x := newComparison(f.replica, f.Comparison)
	// Without proxies only the equality of labels matters, so the programs can number the classes themselves, from the number
	// of rows that each class has.
	if !x.hasProxies() {
		x.rowsPerClass = f.ClassRows
	}
	// If the rows of a class are not adjacent, the programs take the rows in the order of their classes.
	x.orderByClass()
	return x
}
