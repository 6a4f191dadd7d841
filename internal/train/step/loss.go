package step

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/semi"
	"github.com/metrixml/metrix/metrix"
)

// This file builds the loss that a Trainer gives its engine: a weighted sum of supervised losses, which semi-supervised training
// wraps in a semiSupervised.

// newLoss sets t.lossSum to the weighted sum of the first loss (Config.Loss) and the further terms, and returns it for the engine.
// If the sum is a single loss of weight 1, it returns that engine.Supervised instead, which any engine can recognise.
func (t *Trainer) newLoss() (engine.Loss, error) {
	cfg := &t.cfg
	if len(cfg.Terms) > engine.MostTerms {
		return nil, fmt.Errorf("the loss has %d further terms; it can have %d", len(cfg.Terms), engine.MostTerms)
	}
	first, err := metrix.New(cfg.Loss, cfg.Threads)
	if err != nil {
		return nil, err
	}
	t.lossSum = &engine.LossSum{First: engine.Supervised{Loss: first}, Weight: cmp.Or(cfg.LossWeight, 1)}
	for _, term := range cfg.Terms {
		if term.Form.UsesProxies() {
			return nil, fmt.Errorf("the loss %s has proxies, which only the first loss of a sum can have", term.Form.Name)
		}
		loss, err := metrix.New(term.Form, cfg.Threads)
		if err != nil {
			return nil, err
		}
		t.lossSum.Terms = append(t.lossSum.Terms, engine.LossTerm{
			Supervised: engine.Supervised{Loss: loss}, Weight: term.Weight, BatchOnly: term.BatchOnly, Waits: term.Waits,
		})
	}
	if t.lossSum.Weight == 1 && len(t.lossSum.Terms) == 0 {
		return t.lossSum.First, nil
	}
	return t.lossSum, nil
}

// semiSupervised is the supervised loss of a batch's labelled rows, plus a triplet loss over all rows, whose triplets are mined with
// propagated labels. In each step, begin must be called once, and then Share for each own shard.
type semiSupervised struct {
	supervised engine.Loss
	triplets   *semi.Loss
	weight     float64 // weight of the triplet loss
	indices    []int   // indices of the batch's labelled rows

	// The following are the labels, embeddings and gradients of the labelled rows alone.
	labels []int32
	rows   []float32
	grads  []float32
}

// begin mines the triplets of a batch and gathers its labelled rows.
func (l *semiSupervised) begin(rows []float32, labels []int32, dim int) error {
	l.indices = semi.Labelled(labels)
	l.labels = make([]int32, len(l.indices))
	l.rows = make([]float32, len(l.indices)*dim)
	l.grads = make([]float32, len(l.indices)*dim)
	semi.Gather(l.labels, labels, l.indices, 1)
	semi.Gather(l.rows, rows, l.indices, dim)
	return l.triplets.Prepare(rows, labels, dim)
}

// Share implements engine.Loss. It evaluates the supervised loss on the labelled rows alone, scatters its gradient back to their places
// in the batch, and adds the triplet loss of the shard's range of all rows.
func (l *semiSupervised) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (engine.Value, error) {
	// grad, b and mix are copies, which are narrowed to the labelled rows below. These two keep their values for the whole batch.
	batchGrads, batchRows := grad.Embeddings, len(b.Labels)
	clear(l.grads)
	labels := l.labels
	// With sampled proxies, the batch's classes have been renumbered since begin, so the labels are gathered again.
	if b.Sampled != nil {
		labels = make([]int32, len(l.indices))
		semi.Gather(labels, b.Labels, l.indices, 1)
	}
	grad.Embeddings, b.Embeddings, b.Labels = l.grads, l.rows, labels
	// The random draws of mixup are given by row, so they are reduced to the labelled rows too.
	if draws := mix.Draws; draws != nil {
		mix.Draws = make([]metrix.Draw, len(l.indices))
		semi.Gather(mix.Draws, draws, l.indices, 1)
	}
	v, err := l.supervised.Share(grad, b, mix, shard, shards)
	if err != nil {
		return v, err
	}
	// Both Scatter and Evaluate add to batchGrads.
	semi.Scatter(batchGrads, l.grads, l.indices, b.Dim)
	lo, hi := batchRows*shard/shards, batchRows*(shard+1)/shards
	v.Mined = l.triplets.Evaluate(batchGrads, lo, hi, l.weight)
	return v, nil
}
