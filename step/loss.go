package step

import (
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/semi"
)

// semiSupervised adds to the loss of the labelled rows of a batch that of the triplets that propagated
// labels give among all of them.
type semiSupervised struct {
	engine.Supervised
	triplets *semi.Loss
	weight   float64
	at       []int // labelled rows of the batch
	labels   []int32
	rows     []float32
	grads    []float32
}

// begin mines the triplets of a batch and gathers its labelled rows.
func (l *semiSupervised) begin(rows []float32, labels []int32, dim int) error {
	l.at = semi.Labelled(labels)
	l.labels, l.rows, l.grads = make([]int32, len(l.at)), make([]float32, len(l.at)*dim), make([]float32, len(l.at)*dim)
	semi.Gather(l.labels, labels, l.at, 1)
	semi.Gather(l.rows, rows, l.at, dim)
	return l.triplets.Prepare(rows, labels, dim)
}

// Share implements engine.Loss.
func (l *semiSupervised) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (engine.Value, error) {
	all, n := grad.Embeddings, len(b.Labels)
	clear(l.grads)
	grad.Embeddings, b.Embeddings, b.Labels = l.grads, l.rows, l.labels
	if all := mix.Draws; all != nil {
		mix.Draws = make([]metrix.Draw, len(l.at))
		semi.Gather(mix.Draws, all, l.at, 1)
	}
	v, err := l.Supervised.Share(grad, b, mix, shard, shards)
	if err != nil {
		return v, err
	}
	semi.Scatter(all, l.grads, l.at, b.Dim)
	v.Mined = l.triplets.Evaluate(all, n*shard/shards, n*(shard+1)/shards, l.weight)
	return v, nil
}
