package engine

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// MostTerms is how many terms of a LossSum can follow the first.
const MostTerms = 2

// LossTerm is a loss without proxies that follows the first term of a LossSum.
type LossTerm struct {
	Supervised
	Weight    float64
	BatchOnly bool // the term ignores the cross-batch memory
	Waits     bool // the term adds nothing until the cross-batch memory is used
}

// Batch returns what the term sees of a batch.
func (t LossTerm) Batch(b metrix.Batch) metrix.Batch {
	b.Proxies = nil
	if t.BatchOnly {
		b.Memory, b.MemoryLabels = nil, nil
	}
	return b
}

// LossSum is a Loss that is a weighted sum of losses. One goroutine at a time evaluates it.
//
// Proxies and mixup belong to the first term. The further terms compare the clean embeddings with each other, and with the cross-batch
// memory. All terms of a shard are evaluated before the exact sum over shards, so the bits do not depend on the workers.
type LossSum struct {
	First  Supervised
	Weight float64    // the weight of First
	Terms  []LossTerm // the further terms, at most MostTerms
	// BeforeMemory says that the current step does not use the cross-batch memory yet.
	BeforeMemory bool

	termGradient []float32 // room for the gradient of one further term
}

// AsSum returns a supervised loss as a sum, and nil for any other loss.
func AsSum(l Loss) *LossSum {
	switch l := l.(type) {
	case *LossSum:
		return l
	case Supervised:
		return &LossSum{First: l, Weight: 1}
	}
	return nil
}

// Counts reports whether Terms[term] is part of the step in progress.
func (s *LossSum) Counts(term int) bool { return !s.Terms[term].Waits || !s.BeforeMemory }

// FirstBatch returns what the first term sees of a batch. If that term compares with proxies, only the further terms see the memory.
func (s *LossSum) FirstBatch(b metrix.Batch) metrix.Batch {
	if len(s.Terms) > 0 && s.First.Form().Candidates == metrix.Proxy {
		b.Memory, b.MemoryLabels = nil, nil
	}
	return b
}

// Share implements Loss.
func (s *LossSum) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (Value, error) {
	// Complete scales the gradient in place, so this share gets buffers of its own, apart from what grad already holds.
	own := metrix.Gradient{Embeddings: zerosLike(grad.Embeddings), Proxies: zerosLike(grad.Proxies), Mixed: zerosLike(grad.Mixed)}
	v, err := s.First.Share(own, s.FirstBatch(b), mix, shard, shards)
	if err != nil {
		return v, err
	}
	v, err = s.Complete(context.Background(), own, v, b, shard, shards)
	addScaled(grad.Embeddings, own.Embeddings, 1)
	addScaled(grad.Proxies, own.Proxies, 1)
	addScaled(grad.Mixed, own.Mixed, 1)
	return v, err
}

// Complete turns a shard's share of the first term into its share of the whole sum. On entry, v and grad hold only the first term's
// value and gradient.
func (s *LossSum) Complete(ctx context.Context, grad metrix.Gradient, v Value, b metrix.Batch, shard, shards int) (Value, error) {
	if s.Weight != 1 {
		v.Clean *= s.Weight
		v.Mixed *= s.Weight
		for _, part := range [][]float32{grad.Embeddings, grad.Proxies, grad.Mixed} {
			for i := range part {
				part[i] *= float32(s.Weight)
			}
		}
	}
	for i, t := range s.Terms {
		if !s.Counts(i) {
			continue
		}
		// A further term sees no mixup. Prepare returns a function that evaluates a range of anchors, here the rows of the shard.
		evaluate, err := t.Prepare(ctx, t.Batch(b), metrix.Mix{})
		if err != nil {
			return v, err
		}
		s.termGradient = slices.Grow(s.termGradient[:0], len(grad.Embeddings))[:len(grad.Embeddings)]
		clear(s.termGradient)
		value, err := evaluate(metrix.Gradient{Embeddings: s.termGradient}, b.Size()*shard/shards, b.Size()*(shard+1)/shards)
		if err != nil {
			return v, err
		}
		addScaled(grad.Embeddings, s.termGradient, float32(t.Weight))
		v.Terms[i] = t.Weight * value.Clean
	}
	return v, nil
}

func zerosLike(x []float32) []float32 {
	if x == nil {
		return nil
	}
	return make([]float32, len(x))
}

// addScaled adds scale x to dst. It rounds each product before it is added, so that no processor uses a fused multiply-add.
func addScaled(dst, x []float32, scale float32) {
	for i, v := range x {
		dst[i] += float32(scale * v)
	}
}
