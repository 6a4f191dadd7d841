package step

import (
	"context"

	"github.com/metrixml/metrix/internal/numeric/exact"
)

// If images are compared only with proxies, the gradient of a shard depends on no other shard. The step then needs no
// gradient cache: a shard can go through the forward pass, the loss and the backward pass at once, and free its activations.
//
// A turn is the shards that the worker computes at the same time, one on each device. All turns but the last are finished early in this
// way. The last takes the usual path, so the workers run the same collectives whether or not they finish shards early. All sums over
// shards are exact, so the result has the same bits.

// earlyShards is how many own shards, the first ones, are finished right after their forward pass. Finishing early only serves to spare
// the repeated forward pass of the gradient cache (s.cache), which a head-only step does not have. It is impossible if images or feature
// maps are mixed (s.mixed).
func (s *step) earlyShards() int {
	if !s.cache || s.headOnly || s.mixed != nil || !s.hasIndependentShards() {
		return 0
	}
	turns := s.turns()
	lastTurn := turns[len(turns)-1]
	return lastTurn[0] // The index of its first shard is the number of shards before it.
}

// hasIndependentShards reports whether the replica can finish a shard before the next, as long as no images or feature maps are mixed.
// That needs a replica that can evaluate the loss between a shard's two passes (interleaves), and a loss that keeps the shards apart.
func (t *Trainer) hasIndependentShards() bool {
	return t.interleaves && t.mixpoolSetup(0).IndependentShards()
}

// fillRows sets all embeddings of the batch to a unit vector, because the loss demands unit length even of rows that it does not use.
// It is called before the first shard is embedded, and the forward passes then overwrite these placeholders.
func (s *step) fillRows() {
	clear(s.rows)
	for i := 0; i < len(s.rows); i += s.dim {
		s.rows[i] = 1
	}
}

// finishEarly evaluates the loss of a turn's shards, and propagates its gradient.
func (s *step) finishEarly(ctx context.Context, shards []int) error {
	// Embeddings that are not finite are no error here: all workers end the step together, once they have gathered the rows.
	if !allFinite(s.cfg.Threads, s.rows) {
		for _, i := range shards {
			s.clean[i].Release()
		}
		return nil
	}
	s.cfg.Phase("forward") // Phase marks the end of a stage, for the step's timing.
	if err := s.addLoss(s.compare(ctx, shards[0], len(shards))); err != nil {
		return err
	}
	// compare has left the gradients of all rows of the global batch in s.exact, as exact sums. The backward pass takes those of the
	// turn's shards as floats.
	shardValues := s.place.shardRows * s.dim
	ownStart := s.place.lo * s.dim
	s.ownRowGrads = resized(s.ownRowGrads, s.place.Own.Count*shardValues)
	for _, i := range shards {
		exact.Float32(s.shardGrads(i), s.exactRowGrads[ownStart+i*shardValues:][:shardValues])
	}
	s.cfg.Phase("loss")
	defer s.cfg.Phase("backward")
	return concurrently(shards, func(i int) error { return s.backwardShard(i, nil) })
}
