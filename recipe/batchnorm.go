package recipe

import "fmt"

// evidence is what batch norm normalises over, at least.
type evidence struct{ classes, images int }

// Live batch norm normalises over a shard. Over a few images, or over one class, it removes what tells classes apart. Trained
// from scratch on icons with 16 classes x 4 images, conv4 has a Recall@1 of 26.4 with one shard, 25.3 with 2, 23.5 with 4
// and 17.3 with 16.
var (
	enough = evidence{8, 32} // the default of batch.shards leaves that much
	least  = evidence{4, 16} // below, a recipe gets advice
)

// live reports whether batch norm uses the statistics of each shard.
func (r *Recipe) live() bool { return r.Model.Norm == "batch" && r.Model.BatchNorm == "live" }

// normalisesLess reports whether live batch norm has less to normalise over than want, and fewer shards would help.
func (r *Recipe) normalisesLess(want evidence) bool {
	b := r.Batch
	if !r.live() || b.Shards <= 1 {
		return false
	}
	classes := b.Classes / b.Shards
	return b.Classes%b.Shards != 0 || classes < want.classes || classes*b.Images < want.images
}

// shardsToNormalise is the largest number of shards, up to the present one, that gives live batch norm what it wants.
func (r *Recipe) shardsToNormalise(want evidence) int {
	fewer := *r
	for fewer.normalisesLess(want) || !fewer.divides(fewer.Batch.Shards) {
		fewer.Batch.Shards--
	}
	return fewer.Batch.Shards
}

// Advice names settings with which a run works, but worse than it could.
func (r *Recipe) Advice() (found []string) {
	if r.normalisesLess(least) && !r.KeepsFeatures() { // whose steps have no backbone
		better := r.shardsToNormalise(enough)
		what, classes := "classes", r.Batch.Classes/r.Batch.Shards
		if classes == 1 {
			what = "class"
		}
		key, value := "batch.shards", better
		if r.Batch.Micro > 0 { // which decides the shards
			key, value = "batch.micro", r.rows()/better
		}
		found = append(found, fmt.Sprintf("batch norm normalises over each shard, here %d images of %d %s, which lowers Recall@K; set %s to %d, or model.batchnorm to frozen if the weights are pretrained",
			classes*r.Batch.Images, classes, what, key, value))
	}
	found = append(found, lossAdvice(r.Loss)...)
	return append(found, r.mixAdvice()...)
}
