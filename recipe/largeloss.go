package recipe

import (
	"math"

	"github.com/metrixml/metrix/metrix"
)

// A shard of the loss is a part of the anchors that is evaluated at once. The candidates are what the anchors are compared with: the
// images of the batch, or proxies. The loss has the shards of the batch, unless loss.shards gives it fewer and larger ones.

// lossShardRows is how many anchors a shard of the loss needs for its matrix products to outweigh the exact sum of its
// gradient, which has a row for every candidate.
const lossShardRows = 256

// manyShards is the number of shards above which the exact sums of their gradients are most of the cost of any loss.
const manyShards = 256

// wantsLossShards reports whether the loss gets large shards of its own. It does if they would be faster, and the batch has its default
// shards. It does not if they would move the mixup from the GPUs to the host (mixupNeedsAllLossShards).
func (s *resolution) wantsLossShards() bool {
	return s.costlyLoss() && s.Batch.Shards == s.defaultShards() && !s.mixupNeedsAllLossShards()
}

// costlyLoss reports whether the loss is slow with the shards of the batch, because they are many or the candidates are proxies. It is
// false if batch.micro sets the size of the shards, or if large shards would not be fewer.
func (r *Recipe) costlyLoss() bool {
	b := r.Batch
	hasCostlySums := b.Shards > manyShards || r.form().Candidates == metrix.Proxy
	return hasCostlySums && b.Micro == 0 && r.largeLossShards() < b.Shards
}

// largeLossShards returns how many shards of at least lossShardRows anchors the batch fills, but at least one.
func (r *Recipe) largeLossShards() int { return max(1, r.batchSize()/lossShardRows) }

// LossShards is the number of parts in which the loss is evaluated.
func (r *Recipe) LossShards() int {
	if r.Loss.Shards == 0 {
		return r.Batch.Shards
	}
	return min(r.Loss.Shards, r.Batch.Shards)
}

// With loss.sample_rate, a step compares its anchors with the proxies of only some classes (Partial FC).

// SampledClasses returns how many classes of a training split have their proxies in a step: the fraction loss.sample_rate of the
// classes, and at least as many as a batch has.
func (r *Recipe) SampledClasses(classes int) int {
	if r.Loss.SampleRate == 0 {
		return classes
	}
	return min(classes, max(int(math.Round(r.Loss.SampleRate*float64(classes))), r.Batch.Classes))
}

// proxiesCanBeSampled refuses loss.sample_rate for a loss without proxies.
func proxiesCanBeSampled(r *Recipe) *problem {
	if r.Loss.SampleRate > 0 && !r.form().UsesProxies() {
		return refuse("loss.sample_rate loss.form",
			"loss.sample_rate is %s; it must be 0 for loss.form %s, which has no proxies to sample", number(r.Loss.SampleRate), r.Loss.Form)
	}
	return nil
}
