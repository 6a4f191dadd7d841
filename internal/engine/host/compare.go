package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// Share computes one shard's share of the loss, and adds its gradient to grad, which is zero on entry.
type Share func(grad metrix.Gradient, shard int) (engine.Value, error)

// Compare evaluates the loss for the shards of c on the host, and returns the value of each. It adds the gradients to the exact sums:
// those of the embeddings to c.Rows and c.Mixed, and those of the proxies to b. It implements engine.Replica.Compare, and evaluates each
// shard with share or, if share is nil, with t.Loss. A shard's share of a supervised loss is the terms of a range of the anchors.
func Compare(b *engine.Blocks, t *engine.Training, c engine.Comparison, share Share) ([]engine.Value, error) {
	if err := b.CheckStep(t); err != nil {
		return nil, err
	}
	if share == nil && t.Loss == nil {
		return nil, errors.New("engine: Training.Loss is nil")
	}
	if share == nil && t.Shards < 1 {
		return nil, fmt.Errorf("engine: Training.Shards is %d, but a batch has at least one shard", t.Shards)
	}
	x := &comparison{Comparison: c, training: t, ctx: cmp.Or(c.Context, context.Background()), share: share, lossSum: engine.AsSum(t.Loss)}
	// grad holds the float gradient of one shard at a time. That of the proxies borrows their part of b.Sums.
	grad := metrix.Gradient{Embeddings: make([]float32, len(c.Rows)), Proxies: b.Proxies.Of(b.Sums)}
	if c.Mixed != nil {
		grad.Mixed = make([]float32, len(c.Mixed))
	}
	clear(grad.Proxies)
	values := make([]engine.Value, c.Count)
	for i := range values {
		shard := c.First + i
		// With fewer ranges of anchors than shards (Training.LossShards), only the first shard of each group evaluates t.Loss.
		_, _, evaluates := t.LossShard(shard)
		if share == nil && !evaluates {
			continue
		}
		if err := x.ctx.Err(); err != nil {
			return nil, err
		}
		value, proxies, err := x.evaluate(grad, shard)
		if err != nil {
			return nil, err
		}
		values[i] = value
		const unrounded = false // only the proxies' gradients may be rounded to fewer bits
		err = errors.Join(
			x.addAndClear(c.Rows, grad.Embeddings, unrounded),
			x.addAndClear(c.Mixed, grad.Mixed, unrounded),
			x.addAndClear(b.ExactOf(b.Proxies)[proxies.Lo:proxies.Hi], proxies.Of(grad.Proxies), t.Short))
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// comparison is a call of Compare in progress.
type comparison struct {
	engine.Comparison
	training        *engine.Training
	ctx             context.Context
	share           Share
	lossSum         *engine.LossSum                                              // nil unless the loss is supervised
	evaluateAnchors func(grad metrix.Gradient, lo, hi int) (metrix.Value, error) // evaluates the first term for a range of anchors; made once
}

// evaluate adds the gradient of a shard to grad. Outside of the part that it returns, grad.Proxies is unchanged.
func (x *comparison) evaluate(grad metrix.Gradient, shard int) (v engine.Value, proxies engine.Part, err error) {
	proxies.Hi = len(grad.Proxies)
	if x.share != nil {
		v, err = x.share(grad, shard)
		return v, proxies, err
	}
	// The anchors are divided into ranges, of which the shard evaluates one.
	ownRange, ranges, _ := x.training.LossShard(shard)
	if x.lossSum == nil {
		v, err = x.training.Loss.Share(grad, x.Batch, x.Mix, ownRange, ranges)
		return v, proxies, err
	}
	// A supervised loss is a sum of terms. The first has the proxies and the mixup, and Complete adds the others below.
	loss := x.lossSum.First
	if x.evaluateAnchors == nil {
		x.evaluateAnchors, err = loss.Prepare(x.ctx, x.lossSum.FirstBatch(x.Batch), x.Mix)
		if err != nil {
			return v, proxies, err
		}
	}
	anchors := metrix.NumAnchors(loss.Form(), x.Batch)
	lo, hi := anchors*ownRange/ranges, anchors*(ownRange+1)/ranges
	// If the anchors are proxies, only those of the range get a gradient. Their part is widened at both ends to multiples of
	// exact.Block, since the values of a block are rounded together.
	if loss.Form().Anchors == metrix.Proxy {
		proxies.Lo = lo * x.Batch.Dim / exact.Block * exact.Block
		proxies.Hi = min(proxies.Hi, (hi*x.Batch.Dim+exact.Block-1)/exact.Block*exact.Block)
	}
	value, err := x.evaluateAnchors(grad, lo, hi)
	if err != nil {
		return v, proxies, err
	}
	grad.Proxies = proxies.Of(grad.Proxies)
	firstTerm := engine.Value{Clean: value.Clean, Mixed: value.Total - value.Clean}
	v, err = x.lossSum.Complete(x.ctx, grad, firstTerm, x.Batch, ownRange, ranges)
	return v, proxies, err
}

// addAndClear adds a shard's gradient to the exact sums and then zeroes it, piece by piece while the piece is in the cache. With short, it
// rounds the gradient to fewer bits first.
func (x *comparison) addAndClear(sums []int64, grad []float32, short bool) error {
	const piece = 128 * exact.Block
	return parallel.Each(x.ctx, x.training.Threads, (len(grad)+piece-1)/piece, func(i int) error {
		part := grad[i*piece : min((i+1)*piece, len(grad))]
		defer clear(part)
		return add(sums[i*piece:], part, x.training.Shards, short)
	})
}
