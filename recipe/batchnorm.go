package recipe

import (
	"fmt"
	"slices"
)

// shardMinimum is the least number of classes and images that a batch must have for each shard.
type shardMinimum struct{ classes, images int }

// Live batch norm normalises over a shard, and the statistics of a few images are noisy. The statistics of a few whole classes also
// remove what tells these classes apart. Spread classes do not have that fault, but batches with fewer classes for each shard are
// hardly measured, so the limits are the same for both. docs/reference/results.md has the measurements.
var (
	usualShard = shardMinimum{classes: 8, images: 32} // The default of batch.shards leaves each shard at least this much.
	leastShard = shardMinimum{classes: 4, images: 16} // Below this minimum, a recipe gets advice.
)

// hasLiveBatchNorm reports whether batch norm uses the statistics of each shard.
func (r *Recipe) hasLiveBatchNorm() bool {
	return r.Model.Norm == "batch" && r.Model.BatchNorm == "live"
}

// batchNormFallsShortOf reports whether live batch norm has less to normalise over than want, and fewer shards would help.
func (r *Recipe) batchNormFallsShortOf(want shardMinimum) bool {
	b := r.Batch
	if !r.hasLiveBatchNorm() || b.Shards <= 1 {
		return false
	}
	classes := b.Classes / b.Shards
	return b.Classes%b.Shards != 0 || classes < want.classes || classes*b.Images < want.images
}

// shardsToNormalise is the largest number of shards, up to the present number, that gives live batch norm the minimum want.
func (r *Recipe) shardsToNormalise(want shardMinimum) int {
	fewer := *r
	for fewer.batchNormFallsShortOf(want) || !fewer.divides(fewer.Batch.Shards) {
		fewer.Batch.Shards--
	}
	return fewer.Batch.Shards
}

// Advice names settings with which a run works, but worse than it could.
func (r *Recipe) Advice() []string {
	return slices.Concat(r.smallShardAdvice(), r.leakAdvice(), lossAdvice(r.Loss), minerAdvice(r.Loss), r.mixAdvice())
}

// smallShardAdvice warns of shards that are too small for live batch norm.
func (r *Recipe) smallShardAdvice() []string {
	if !r.batchNormFallsShortOf(leastShard) || r.KeepsFeatures() { // Steps on cached features do not run the backbone.
		return nil
	}
	classes := r.Batch.Classes / r.Batch.Shards
	images := classes * r.Batch.Images
	effect := "lowers"
	if r.spreads() {
		classes = min(images, r.Batch.Classes)
		effect = "can lower"
	}
	noun := "classes"
	if classes == 1 {
		noun = "class"
	}
	betterShards := r.shardsToNormalise(usualShard)
	key, value := "batch.shards", betterShards
	if r.Batch.Micro > 0 { // batch.micro then decides the shards.
		key, value = "batch.micro", r.batchSize()/betterShards
	}
	return []string{fmt.Sprintf("batch norm normalises over each shard, here %d images of %d %s, which %s Recall@K; set %s to %d, or model.batchnorm to frozen if the weights are pretrained",
		images, classes, noun, effect, key, value)}
}
