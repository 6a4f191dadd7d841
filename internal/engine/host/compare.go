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

// Compare evaluates the loss on the host for this worker's shards, the c.Count shards from c.First on, and returns the value of each.
// It adds the gradients to the exact sums: those of the embeddings to c.Rows, those of the embeddings of mixed images or feature maps to
// c.Mixed, and those of the proxies to b.Exact. It implements engine.Replica.Compare, and evaluates each shard with customShare or, if
// that is nil, with t.Loss. A shard's share of a supervised loss is the loss of a range of the anchors, against the whole batch.
func Compare(b *engine.Blocks, t *engine.Training, c engine.Comparison, customShare Share) ([]engine.Value, error) {
	if err := b.CheckStep(t); err != nil { // The blocks must have room for the sums of a step.
		return nil, err
	}
	if customShare == nil && t.Loss == nil {
		return nil, errors.New("engine: Training.Loss is nil")
	}
	if customShare == nil && t.Shards < 1 {
		return nil, fmt.Errorf("engine: Training.Shards is %d, but a batch has at least one shard", t.Shards)
	}
	x := &comparison{Comparison: c, training: t, ctx: cmp.Or(c.Context, context.Background()), share: customShare,
		lossSum: engine.AsSum(t.Loss)}
	// grad holds the float gradient of one shard at a time. That of the proxies borrows their range of b.Sums, the float vector of
	// gradients, and leaves it zero. Part.Of cuts a range out of a vector.
	grad := metrix.Gradient{Embeddings: make([]float32, len(c.Rows)), Proxies: b.Proxies.Of(b.Sums)}
	if c.Mixed != nil {
		grad.Mixed = make([]float32, len(c.Mixed))
	}
	clear(grad.Proxies)
	values := make([]engine.Value, c.Count)
	for i := range values {
		shard := c.First + i
		// With fewer ranges of anchors than shards (Training.LossShards), only the first shard of each group evaluates t.Loss.
		// The values of the others stay zero.
		_, _, evaluates := t.LossShard(shard)
		if customShare == nil && !evaluates {
			continue
		}
		if err := x.ctx.Err(); err != nil {
			return nil, err
		}
		value, touchedProxies, err := x.evaluate(grad, shard)
		if err != nil {
			return nil, err
		}
		values[i] = value
		const unrounded = false // Only the proxies' gradients may be rounded to fewer bits, if t.Short asks for that.
		err = errors.Join(
			x.addAndClear(c.Rows, grad.Embeddings, unrounded),
			x.addAndClear(c.Mixed, grad.Mixed, unrounded),
			x.addAndClear(b.ExactOf(b.Proxies)[touchedProxies.Lo:touchedProxies.Hi], touchedProxies.Of(grad.Proxies), t.Short))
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
	share           Share                                                        // replaces training.Loss, if it is not nil
	lossSum         *engine.LossSum                                              // nil unless the loss is supervised
	evaluateAnchors func(grad metrix.Gradient, lo, hi int) (metrix.Value, error) // the first term for a range of anchors; nil until needed
}

// evaluate returns a shard's share of the loss, and adds its gradient to grad. touchedProxies is the range of grad.Proxies that it may
// have changed, so that the caller need not convert and clear the rest.
func (x *comparison) evaluate(grad metrix.Gradient, shard int) (v engine.Value, touchedProxies engine.Part, err error) {
	touchedProxies.Hi = len(grad.Proxies)
	if x.share != nil {
		v, err = x.share(grad, shard)
		return v, touchedProxies, err
	}
	// The anchors are divided into ranges, of which the shard evaluates one.
	ownRange, rangeCount, _ := x.training.LossShard(shard)
	if x.lossSum == nil { // Any other than a supervised loss divides its work itself.
		v, err = x.training.Loss.Share(grad, x.Batch, x.Mix, ownRange, rangeCount)
		return v, touchedProxies, err
	}
	// A supervised loss is a sum of terms. The first has the proxies and the mixup, and Complete adds the others below.
	loss := x.lossSum.First
	if x.evaluateAnchors == nil {
		// Prepare does the work that all shards have in common. FirstBatch hides the cross-batch memory from a term with proxies.
		x.evaluateAnchors, err = loss.Prepare(x.ctx, x.lossSum.FirstBatch(x.Batch), x.Mix)
		if err != nil {
			return v, touchedProxies, err
		}
	}
	anchorCount := metrix.NumAnchors(loss.Form(), x.Batch)
	lo, hi := anchorCount*ownRange/rangeCount, anchorCount*(ownRange+1)/rangeCount
	// If the anchors are proxies, only those of the range get a gradient. Their values, Dim for each, are widened at both ends
	// to multiples of exact.Block, since the values of a block are rounded together.
	if loss.Form().Anchors == metrix.Proxy {
		touchedProxies.Lo = lo * x.Batch.Dim / exact.Block * exact.Block
		touchedProxies.Hi = min(touchedProxies.Hi, (hi*x.Batch.Dim+exact.Block-1)/exact.Block*exact.Block)
	}
	value, err := x.evaluateAnchors(grad, lo, hi)
	if err != nil {
		return v, touchedProxies, err
	}
	// Complete multiplies the gradient by the first term's weight, and need do so only for the proxies that have one.
	grad.Proxies = touchedProxies.Of(grad.Proxies)
	firstTerm := engine.Value{Clean: value.Clean, Mixed: value.Total - value.Clean}
	v, err = x.lossSum.Complete(x.ctx, grad, firstTerm, x.Batch, ownRange, rangeCount)
	return v, touchedProxies, err
}

// addAndClear adds a shard's gradient to the exact sums and then zeroes it, piece by piece while the piece is in the cache. With short, it
// rounds the gradient to fewer bits first. The pieces are whole blocks of package exact, and are added in parallel.
func (x *comparison) addAndClear(sums []int64, grad []float32, short bool) error {
	const piece = 128 * exact.Block
	return parallel.Each(x.ctx, x.training.Threads, (len(grad)+piece-1)/piece, func(i int) error {
		part := grad[i*piece : min((i+1)*piece, len(grad))]
		defer clear(part)
		return add(sums[i*piece:], part, x.training.Shards, short)
	})
}
