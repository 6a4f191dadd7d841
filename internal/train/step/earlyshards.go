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

// earlyShards is how many own shards, the first ones, are finished right after their forward pass.
func (s *step) earlyShards() int {
	if !s.cache || s.headOnly || s.mixed != nil || !s.hasIndependentShards() {
		return 0
	}
	turns := s.turns()
	return turns[len(turns)-1][0]
}

// hasIndependentShards reports whether the replica can finish a shard before the next, as long as no images or feature maps are mixed.
func (t *Trainer) hasIndependentShards() bool { return t.interleaves && t.setup(0).IndependentShards() }

// fillRows sets all embeddings of the batch to a unit vector, because the loss demands unit length even of rows that it does not use.
func (s *step) fillRows() {
	clear(s.rows)
	for i := 0; i < len(s.rows); i += s.dim {
		s.rows[i] = 1
	}
}

// finishEarly evaluates the loss of a turn's shards, and propagates its gradient.
func (s *step) finishEarly(ctx context.Context, shards []int) error {
	if !allFinite(s.cfg.Threads, s.rows) { // all workers end the step together, once they have gathered the rows
		for _, i := range shards {
			s.clean[i].Release()
		}
		return nil
	}
	s.cfg.Phase("forward")
	if err := s.addLoss(s.compare(ctx, shards[0], len(shards))); err != nil {
		return err
	}
	size := s.place.shardRows * s.dim
	s.grads = resized(s.grads, s.place.Own.Count*size)
	for _, i := range shards {
		exact.Float32(s.shardGrads(i), s.exact[s.place.lo*s.dim+i*size:][:size])
	}
	s.cfg.Phase("loss")
	defer s.cfg.Phase("backward")
	return concurrently(shards, func(i int) error { return s.backwardShard(i, nil) })
}
