package method

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/retrieval"
)

// AddGeometry adds the alignment, uniformity and utilisation of the embeddings to their evaluation, if the recipe asks for them.
func (t *Training) AddGeometry(ctx context.Context, g *Group, e *scoring.Evaluation, test Embedded) error {
	if t.Recipe.Eval.Geometry != "yes" {
		return nil
	}
	train, err := t.Embed(ctx, g, labelledImages(t.Data.Train), "training embeddings")
	if err != nil {
		return err
	}
	return t.AddGeometryWith(ctx, e, test, train)
}

// AddGeometryWith is AddGeometry, given the embeddings of the labelled training images.
func (t *Training) AddGeometryWith(ctx context.Context, e *scoring.Evaluation, test Embedded, train retrieval.Rows) (err error) {
	e.Geometry, err = evaluate.Geometry(ctx, test.Rows, train, t.Recipe, t.Threads)
	if err != nil {
		return fmt.Errorf("evaluation: %w", err)
	}
	return nil
}

// labelledImages returns a training split without the images that have no label.
func labelledImages(train *dataset.Split) *dataset.Split {
	labelled := slices.Concat(train.ByClass()...)
	if len(labelled) == len(train.Images) {
		return train
	}
	slices.Sort(labelled)
	return train.Select(labelled)
}

// Embed embeds a split with all ranks and gathers the rows. phase names the all-gather.
func (t *Training) Embed(ctx context.Context, g *Group, split *dataset.Split, phase string) (retrieval.Rows, error) {
	return t.EmbedWith(ctx, g, t.Steps.Replica(), t.Network, split, phase)
}

// EmbedWith is Embed with the given replica and network. If features are cached, that network is only a head.
func (t *Training) EmbedWith(ctx context.Context, g *Group, replica engine.Replica, network *model.Network, split *dataset.Split, phase string) (retrieval.Rows, error) {
	dim := network.Dim
	rows := evaluate.RowsOf(split, dim)
	distinct := evaluate.Every(split)
	// Where an image has the same embedding in any batch, an image that the split lists several times is embedded once.
	if t.backbone == nil && engine.Has(t.Engine.Name(), engine.BatchInvariant) {
		distinct = evaluate.DistinctOf(split)
	}
	parts := g.dealImages(len(distinct.Images))
	lo, hi := parts[g.Rank].Lo, parts[g.Rank].Hi
	own := distinct.Images[lo:hi]
	e := evaluate.Embedder{Replica: replica, Network: network, Transform: t.Batches.Transform, Threads: t.Threads, Pixels: &t.pixels}
	var err error
	// t.backbone is set if features are cached. The embeddings then come from those features, and no image is read.
	if t.backbone == nil {
		err = e.EmbedShare(ctx, rows.X[lo*dim:hi*dim], split, own)
	} else {
		err = t.backbone.embed(ctx, &e, rows.X[lo*dim:hi*dim], split, lo, hi)
	}
	if err != nil {
		return rows, fmt.Errorf("evaluation: %w", err)
	}
	for _, i := range own {
		if why := split.Lost(i); why != nil {
			t.Log.Warn("a test image is broken and left out of the scores", "error", why)
		}
	}
	err = g.AllGather(ctx, g.Step, phase, rows.X[:len(distinct.Images)*dim], Lengths(parts, dim))
	// Expand copies each embedding to all the places at which the split lists its image.
	distinct.Expand(rows.X, dim)
	return rows, err
}

// Score ranks this rank's part of the queries against the gallery, and gathers the results of all ranks. With mAP, the results also
// have the average precision over the whole ranking (FullAP), which takes a second all-gather.
func (t *Training) Score(ctx context.Context, g *Group, queries, gallery retrieval.Rows, mAP bool) ([]retrieval.Result, error) {
	n := queries.Len()
	parts := g.Deal(n)
	lo, hi := parts[g.Rank].Lo, parts[g.Rank].Hi
	mine, err := t.ranker.Evaluate(ctx, queries, gallery, lo, hi, mAP)
	if err != nil {
		return nil, fmt.Errorf("evaluation: %w", err)
	}
	wire := make([]float32, n*retrieval.EncodedWidth)
	copy(wire[lo*retrieval.EncodedWidth:], retrieval.Encode(mine))
	if err := g.AllGather(ctx, g.Step, "evaluation results", wire, Lengths(parts, retrieval.EncodedWidth)); err != nil {
		return nil, err
	}
	results := retrieval.Decode(wire)
	if !mAP {
		return results, nil
	}
	full := make([]float32, n)
	for i, r := range mine {
		full[lo+i] = r.FullAP
	}
	err = g.AllGather(ctx, g.Step, "average precisions", full, Lengths(parts, 1))
	for i := range results {
		results[i].FullAP = full[i]
	}
	return results, err
}
