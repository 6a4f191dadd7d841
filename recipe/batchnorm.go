package recipe

import "fmt"

// shardMinimum is the least number of classes and images that a batch must have for each shard.
type shardMinimum struct{ classes, images int }

// Live batch norm normalises over a shard, and the statistics of a few images are noisy. The statistics of a few whole classes also
// remove what tells these classes apart. Spread classes do not have that fault, but batches with fewer classes for each shard are
// hardly measured, so the limits are the same for both. docs/reference/results.md has the measurements.
var (
	enough = shardMinimum{8, 32} // The default of batch.shards leaves each shard at least this much.
	least  = shardMinimum{4, 16} // Below this minimum, a recipe gets advice.
)

// live reports whether batch norm uses the statistics of each shard.
func (r *Recipe) live() bool { return r.Model.Norm == "batch" && r.Model.BatchNorm == "live" }

// normalisesLess reports whether live batch norm has less to normalise over than want, and fewer shards would help.
func (r *Recipe) normalisesLess(want shardMinimum) bool {
	b := r.Batch
	if !r.live() || b.Shards <= 1 {
		return false
	}
	classes := b.Classes / b.Shards
	return b.Classes%b.Shards != 0 || classes < want.classes || classes*b.Images < want.images
}

// shardsToNormalise is the largest number of shards, up to the present number, that gives live batch norm the minimum want.
func (r *Recipe) shardsToNormalise(want shardMinimum) int {
	fewer := *r
	for fewer.normalisesLess(want) || !fewer.divides(fewer.Batch.Shards) {
		fewer.Batch.Shards--
	}
	return fewer.Batch.Shards
}

// Advice names settings with which a run works, but worse than it could.
func (r *Recipe) Advice() (found []string) {
	if r.normalisesLess(least) && !r.KeepsFeatures() { // Steps on cached features do not run the backbone.
		better := r.shardsToNormalise(enough)
		what, classes := "classes", r.Batch.Classes/r.Batch.Shards
		images, effect := classes*r.Batch.Images, "lowers"
		if r.spreads() {
			classes, effect = min(images, r.Batch.Classes), "can lower"
		}
		if classes == 1 {
			what = "class"
		}
		key, value := "batch.shards", better
		if r.Batch.Micro > 0 { // batch.micro then decides the shards.
			key, value = "batch.micro", r.rows()/better
		}
		found = append(found, fmt.Sprintf("batch norm normalises over each shard, here %d images of %d %s, which %s Recall@K; set %s to %d, or model.batchnorm to frozen if the weights are pretrained",
			images, classes, what, effect, key, value))
	}
	found = append(found, r.leakAdvice()...)
	found = append(found, lossAdvice(r.Loss)...)
	return append(found, r.mixAdvice()...)
}
