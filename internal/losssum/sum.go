// Package losssum is a weighted sum of losses.
//
// Proxies and mixup belong to the first term. The further terms compare the clean embeddings with each other, and with the cross-batch
// memory. All terms of a shard are evaluated before the exact sum over shards, so the bits do not depend on the workers.
package losssum

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// MostTerms is how many terms can follow the first.
const MostTerms = 2

// Term is a loss without proxies that follows the first.
type Term struct {
	engine.Supervised
	Weight    float64
	BatchOnly bool // it ignores the memory
	Waits     bool // it adds nothing before the memory is used
}

// Batch returns what the term sees of a batch.
func (t Term) Batch(b metrix.Batch) metrix.Batch {
	b.Proxies = nil
	if t.BatchOnly {
		b.Memory, b.MemoryLabels = nil, nil
	}
	return b
}

// Sum implements engine.Loss. One goroutine at a time evaluates it.
type Sum struct {
	First  engine.Supervised
	Weight float64 // of First
	Terms  []Term  // at most MostTerms
	// BeforeMemory says that the step in progress is one of those before the memory is used.
	BeforeMemory bool

	ofTerm []float32 // gradient of one term
}

// Of returns a supervised loss as a sum, and nil for any other loss.
func Of(l engine.Loss) *Sum {
	switch l := l.(type) {
	case *Sum:
		return l
	case engine.Supervised:
		return &Sum{First: l, Weight: 1}
	}
	return nil
}

// Counts reports whether a further term is part of the step in progress.
func (s *Sum) Counts(term int) bool { return !s.Terms[term].Waits || !s.BeforeMemory }

// FirstBatch returns what the first term sees of a batch. If its candidates are proxies, the memory is there for the further terms.
func (s *Sum) FirstBatch(b metrix.Batch) metrix.Batch {
	if len(s.Terms) > 0 && s.First.Form().Candidates == metrix.Proxy {
		b.Memory, b.MemoryLabels = nil, nil
	}
	return b
}

// Share implements engine.Loss.
func (s *Sum) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (engine.Value, error) {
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

// Complete turns a shard's share of the first term, which is v and all that is in grad, into its share of the sum.
func (s *Sum) Complete(ctx context.Context, grad metrix.Gradient, v engine.Value, b metrix.Batch, shard, shards int) (engine.Value, error) {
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
		evaluate, err := t.Prepare(ctx, t.Batch(b), metrix.Mix{})
		if err != nil {
			return v, err
		}
		s.ofTerm = slices.Grow(s.ofTerm[:0], len(grad.Embeddings))[:len(grad.Embeddings)]
		clear(s.ofTerm)
		value, err := evaluate(metrix.Gradient{Embeddings: s.ofTerm}, b.Size()*shard/shards, b.Size()*(shard+1)/shards)
		if err != nil {
			return v, err
		}
		addScaled(grad.Embeddings, s.ofTerm, float32(t.Weight))
		*Part(&v, i) = t.Weight * value.Clean
	}
	return v, nil
}

// Part returns where a value has a further term.
func Part(v *engine.Value, term int) *float64 { return [MostTerms]*float64{&v.Second, &v.Third}[term] }

func zerosLike(x []float32) []float32 {
	if x == nil {
		return nil
	}
	return make([]float32, len(x))
}

// addScaled rounds each product before it is added, so that no processor fuses the two.
func addScaled(dst, x []float32, scale float32) {
	for i, v := range x {
		dst[i] += float32(scale * v)
	}
}
