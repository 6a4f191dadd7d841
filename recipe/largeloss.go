package recipe

import (
	"math"

	"github.com/metrixml/metrix/metrix"
)

// lossShardRows is how many anchors a shard of the loss needs for its matrix products to outweigh the exact sum of its
// gradient, which has a row for every candidate.
const lossShardRows = 256

// manyShards is the number of shards above which the exact sums of their gradients are most of the cost of any loss.
const manyShards = 256

// wantsLossShards reports whether the loss gets large shards of its own. It does if the batch has its default shards, and either
// those shards are many or the candidates are proxies. A shard of the loss is a part of the anchors that is evaluated at once, and
// the candidates are what the anchors are compared with: the images of the batch, or proxies.
func (s *resolution) wantsLossShards() bool {
	return s.costlyLoss() && s.Batch.Shards == s.defaultShards() && !s.mixupNeedsAllLossShards()
}

func (r *Recipe) costlyLoss() bool {
	b := r.Batch
	return (b.Shards > manyShards || r.form().Candidates == metrix.Proxy) && b.Micro == 0 && r.largeLossShards() < b.Shards
}

func (r *Recipe) largeLossShards() int { return max(1, r.rows()/lossShardRows) }

// LossShards is the number of parts in which the loss is evaluated.
func (r *Recipe) LossShards() int {
	if r.Loss.Shards == 0 {
		return r.Batch.Shards
	}
	return min(r.Loss.Shards, r.Batch.Shards)
}

// SampledClasses returns how many classes of a training split have their proxies in a step: the fraction loss.sample_rate of the
// classes, and at least as many as a batch has.
func (r *Recipe) SampledClasses(classes int) int {
	if r.Loss.SampleRate == 0 {
		return classes
	}
	return min(classes, max(int(math.Round(r.Loss.SampleRate*float64(classes))), r.Batch.Classes))
}

func proxiesCanBeSampled(r *Recipe) *problem {
	if r.Loss.SampleRate > 0 && !r.form().UsesProxies() {
		return refuse("loss.sample_rate loss.form",
			"loss.sample_rate is %s; it must be 0 for loss.form %s, which has no proxies to sample", number(r.Loss.SampleRate), r.Loss.Form)
	}
	return nil
}
