package step

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// Feature mixup with all negatives has a mix for each ordered pair of images of different classes. Their feature maps are never
// materialised: the host pools them (package mixpool), and the replica runs the rest of the head on a chunk of mixes at a time.
// The backward pass recomputes each chunk. Workers gather packed feature maps and sum their gradients exactly, as they do
// with embeddings. In a packed map the linear part of the pooling is already computed, and positions are kept only for max pooling.
//
// The receiver m has the mixes of one step, and m.all is its allNegatives. choosePath has the stages run in this order: pairAll,
// gatherPacked and embedAll, and after the loss backwardHeadsOfAll and mapGradientOfAll. m.width() counts the floats of a feature map,
// and all.Width() those of a packed one. This worker owns the rows [place.lo, place.hi) of the batch, in shards of place.shardRows.
// With cfg.Mix.WithinShards, the partners of a row lie in its own shard, so no feature map is sent.

// chunkMixes is the most mixes in a forward pass. It is part of the numerics: the head's gradient is rounded after each chunk.
const chunkMixes = 1024

// allNegatives holds the buffers of steps that mix with all negatives.
type allNegatives struct {
	// Pooling is the global pooling with which the head begins. It packs and mixes feature maps, and is nil if the head has none
	// that it supports.
	*mixpool.Pooling
	firstPartner int             // the first row of the batch that can be a partner of own rows
	packed       []float32       // the packed feature maps of the rows from firstPartner on
	packedGrads  []int64         // the gradient with respect to packed, as exact sums
	chunks       []mixpool.Mixes // for each device, a buffer for the pooled mixes of one chunk
}

// pairAll lists the pairs of each row with all its negatives. A row with fewer than m.k negatives is padded with pairs of the row with
// itself, which the loss ignores. m.k becomes the largest number of negatives that any row has. The pairs go to m.first and
// m.second, and the weights of their first rows to m.lambda.
func (m *mixing) pairAll(context.Context) error {
	// The partners of a row lie in its block, which is the batch or its shard.
	labels, blockRows := m.batch.Labels, len(m.batch.Labels)
	if m.cfg.Mix.WithinShards {
		blockRows = m.place.shardRows
	}
	negatives := make([][]int32, len(labels))
	for i, class := range labels {
		start := i / blockRows * blockRows
		for j := start; j < start+blockRows; j++ {
			if labels[j] != class {
				negatives[i] = append(negatives[i], int32(j))
			}
		}
		m.k = max(m.k, len(negatives[i]))
	}
	if m.k == 0 {
		return errors.New("no image has a negative among its partners; use more classes per shard, or mix.partners: batch")
	}
	for i, partners := range negatives {
		self := slices.Repeat([]int32{int32(i)}, m.k)
		m.first = append(m.first, self...)
		m.second = append(m.second, partners...)
		m.second = append(m.second, self[len(partners):]...)
	}
	m.lambda = m.mix.Lambdas(len(labels), m.first, m.second)
	return nil
}

// gatherPacked packs own feature maps, which the forward pass has left in stores.own, and gathers the other workers' maps if these
// are partners.
func (m *mixing) gatherPacked(ctx context.Context) error {
	all, place := &m.allNegativeBuffers, m.place
	if all.Pooling == nil {
		return errors.New("feature mixup with all negatives needs a head that begins with average or max pooling, or with the class token; set mix.hardest to 1 or more")
	}
	rows, packedWidth := len(m.batch.Labels), all.Width()
	if m.cfg.Mix.WithinShards {
		all.firstPartner, rows = place.lo, place.hi-place.lo
	}
	all.packed = resized(all.packed, rows*packedWidth)
	all.chunks = resized(all.chunks, engine.Devices(m.replica))
	ownPacked := all.packed[(place.lo-all.firstPartner)*packedWidth : (place.hi-all.firstPartner)*packedWidth]
	features := make([]float32, m.width()) // one feature map before it is packed
	for i := range place.hi - place.lo {
		if err := m.stores.own.Get(features, i); err != nil {
			return err
		}
		all.Pack(ownPacked[i*packedWidth:][:packedWidth], features)
	}
	m.round(ownPacked) // to the precision in which other workers get them
	if m.cfg.Mix.WithinShards {
		return nil
	}
	// batchParts has the number of floats that each rank contributes, and Mix.Wire is the format in which they are sent.
	return place.Ring.AllGatherAs(ctx, m.batch.Step, "feature maps", all.packed, place.batchParts(packedWidth), m.cfg.Mix.Wire)
}

// eachChunk runs the forward pass of the mixes of own shard i, and calls do for each chunk. do gets the index of the chunk's first
// mix among those of the batch, its pooled mixes and its tape. Both are valid only until do returns.
func (m *mixing) eachChunk(ctx context.Context, i int, do func(v int, pooled *mixpool.Mixes, tape engine.Tape) error) error {
	all := &m.allNegativeBuffers
	pooled := &all.chunks[i%len(all.chunks)] // Shards that run at the same time are on different devices.
	v, mixCount := m.shardMixes(i)
	// The pairs index all.packed, which begins at the row all.firstPartner.
	pairs := make(metrix.Operator, mixCount)
	for at := range pairs {
		pairs[at] = metrix.Pair{I: m.first[v+at] - int32(all.firstPartner), J: m.second[v+at] - int32(all.firstPartner), Lambda: m.lambda[v+at]}
	}
	// The chunks are of nearly equal size.
	chunkCount := (mixCount + chunkMixes - 1) / chunkMixes
	for chunk := range slices.Chunk(pairs, (mixCount+chunkCount-1)/chunkCount) {
		if err := ctx.Err(); err != nil {
			return err
		}
		// Mix mixes and pools the pairs. The option Pooled then makes the head skip its own pooling.
		all.Mix(pooled, all.packed, chunk, m.cfg.Threads)
		tape, err := m.replica.Forward(engine.Input{Floats: pooled.Pooled}, len(chunk), engine.Forward{Shard: i, Stages: engine.HeadOnly, Pooled: true, Mode: m.mode})
		if err != nil {
			return err
		}
		err = do(v, pooled, tape)
		tape.Release()
		if err != nil {
			return err
		}
		v += len(chunk)
	}
	return nil
}

// embedAll writes the embeddings of own mixes to m.rows, which has room for the mixes of the whole batch, m.dim floats each.
func (m *mixing) embedAll(ctx context.Context) error {
	m.rows = resized(m.rows, len(m.first)*m.dim)
	keep := func(v int, _ *mixpool.Mixes, t engine.Tape) error {
		copy(m.rows[v*m.dim:], t.Embeddings())
		return nil
	}
	return m.eachShard(ctx, func(i int) error { return m.eachChunk(ctx, i, keep) })
}

// backwardHeadsOfAll propagates gradients through the heads of own shards, mixed and clean. Unless only the head is trained, it leaves
// the gradients with respect to own feature maps in stores.mapGrads (from clean rows) and all.packedGrads (from mixes).
func (m *mixing) backwardHeadsOfAll(ctx context.Context) error {
	all, place := &m.allNegativeBuffers, m.place
	if !m.headOnly {
		all.packedGrads = resized(all.packedGrads, len(all.packed))
		inBlocks(m.cfg.Threads, all.packedGrads, func(block []int64) { clear(block) }) // This clears them on several threads.
		m.stores.mapGrads.Reset(m.width(), place.hi-place.lo)                          // The store gets room for the feature maps of all own rows.
	}
	if err := m.eachShard(ctx, func(i int) error { return m.backwardHeadOfAll(ctx, i) }); err != nil {
		return err
	}
	allPartnersAreOwn := m.cfg.Mix.WithinShards || place.World == 1
	if m.headOnly || allPartnersAreOwn {
		return nil
	}
	// Other workers have mixed own feature maps too. Each worker receives the sum over all workers for its own rows.
	return place.Ring.ReduceScatterInt64(ctx, m.batch.Step, "feature gradients", all.packedGrads, place.batchParts(all.Width()))
}

// backwardHeadOfAll propagates the gradients of own shard i through the head: those of its mixes, chunk by chunk, and then those of
// its clean rows, which complete the shard.
func (m *mixing) backwardHeadOfAll(ctx context.Context, i int) error {
	backwardChunk := func(v int, pooled *mixpool.Mixes, tape engine.Tape) error {
		ownMix := v - m.place.lo*m.k // m.grads has the loss's gradients for the embeddings of own mixes only.
		dOut := m.grads[ownMix*m.dim:][:len(tape.Embeddings())]
		dInput, err := m.replica.Backward(tape, dOut, engine.Backward{Stages: engine.HeadOnly})
		if err != nil || m.headOnly {
			return err
		}
		// Shards on other devices add to the same sums, so the step's lock for loading and storing rows is taken. A feature map is in
		// at most two mixes for each row of the batch, which bounds its sum.
		m.loading.Lock()
		defer m.loading.Unlock()
		return m.allNegativeBuffers.MixBackward(m.allNegativeBuffers.packedGrads, pooled, dInput, 2*len(m.batch.Labels), m.cfg.Threads)
	}
	if err := m.eachChunk(ctx, i, backwardChunk); err != nil {
		return err
	}
	cleanTape, err := m.headTapeOf(i)
	if err != nil {
		return err
	}
	if m.recomputes(i) { // The tape was made anew for this backward pass.
		defer cleanTape.Release()
	}
	// Whole ends the shard: the head's gradients from its chunks and its clean rows are then added to the exact sums.
	dInput, err := m.replica.Backward(cleanTape, m.shardGrads(i), engine.Backward{Stages: engine.HeadOnly, Whole: true})
	if err != nil || m.headOnly {
		return err
	}
	return m.putLocked(&m.stores.mapGrads, i*m.place.shardRows, dInput)
}

// mapGradientOfAll is the gradient with respect to the feature maps of own shard i: that of its clean rows, plus that of the
// mixes, unpacked from all.packedGrads.
func (m *mixing) mapGradientOfAll(i int) (engine.Input, error) {
	all, n, width := &m.allNegativeBuffers, m.place.shardRows, m.width()
	out := make([]float32, n*width)
	if err := m.stores.mapGrads.Get(out, i*n); err != nil {
		return engine.Input{}, err
	}
	firstRow := m.place.lo + i*n // of the shard, in the batch
	sums := all.packedGrads[(firstRow-all.firstPartner)*all.Width():]
	// PackBackward adds to out.
	parallel.For(m.cfg.Threads, n, func(_, row int) { all.PackBackward(out[row*width:][:width], sums[row*all.Width():]) })
	return engine.Input{Floats: out}, nil
}
