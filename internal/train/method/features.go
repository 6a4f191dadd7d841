package method

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/model"
)

// frozenBackbone has the cached features of a run with model.features cached. The steps train a head whose inputs are these features. Each
// rank computes those of a part of the images, and all ranks have all. Checkpoints have the whole network.
type frozenBackbone struct {
	cfg        *Config
	network    *model.Network // the whole network, backbone and head
	blocks     *engine.Blocks // its weights and statistics; the head's are copied from the steps on demand
	inner      *innerOption   // nil unless the search decides on inner blocks
	pool       *dataset.Split // all images of the dataset, including held-out ones; or the sample of a head search
	unlabelled *dataset.Split // the unlabelled images of a catalogue; nil for other data
	images     map[*dataset.Split]*featureRows
}

// featureRows are the features of a split.
type featureRows struct {
	rows   []float32
	hashes []string // content hash of each image
	// the images in groups whose features are computed together; nil until the images have been hashed
	blocks [][]int
	done   []bool              // for each block, whether this worker has its features
	whole  bool                // this worker has the features of all images
	saved  *featurecache.Saved // saves the features in the output folder while they are computed
}

func newFrozenBackbone(cfg *Config) (*frozenBackbone, error) {
	n, err := cfg.Recipe.NewNetwork()
	if err != nil {
		return nil, err
	}
	inner, err := newInnerOption(cfg.Recipe)
	if err != nil {
		return nil, err
	}
	pool := cfg.Data.Pool()
	if cfg.Plan != nil && cfg.Plan.Featured != nil {
		pool = pool.Select(cfg.Plan.Featured)
	}
	return &frozenBackbone{cfg: cfg, inner: inner, network: n, blocks: engine.NewBlocks(n, 0), pool: pool, unlabelled: split.Unlabelled(cfg.Data), images: map[*dataset.Split]*featureRows{}}, nil
}

// weights returns the weights and statistics that no step trains.
func (t *frozenBackbone) weights() [][]float32 {
	blocks := [][]float32{t.blocks.Backbone.Of(t.blocks.Weights), t.blocks.Buffers}
	if t.inner != nil {
		blocks = append(blocks, t.inner.head)
	}
	return blocks
}

// GatherFeatures gives all ranks the features of the training and the evaluation images, if features are cached.
func (t *Training) GatherFeatures(ctx context.Context, g *Group) error {
	if t.backbone == nil {
		return nil
	}
	// A search on a catalogue (Guessed) or on a sample of the images (Featured) takes no step, so it needs only the pool.
	if t.Plan != nil && (t.Plan.Guessed > 0 || t.Plan.Featured != nil) {
		return t.backbone.gatherPool(ctx, g)
	}
	for _, split := range []*dataset.Split{t.Data.Test, t.Data.Train} {
		if err := t.backbone.prepare(ctx, g, split, split == t.Data.Train); err != nil {
			return err
		}
	}
	t.Batches.Features = t.backbone.images[t.Data.Train].rows
	t.Batches.Width = t.Network.Input.Size()
	return nil
}

// gatherPool gives all ranks the features of the pool, and of a catalogue's unlabelled images.
func (t *frozenBackbone) gatherPool(ctx context.Context, g *Group) error {
	for _, images := range []*dataset.Split{t.pool, t.unlabelled} {
		if images == nil {
			continue
		}
		if err := t.gather(ctx, g, images); err != nil {
			return fmt.Errorf("features: %w", err)
		}
	}
	return nil
}

// UnlabelledFeatures returns the cached features of a catalogue's unlabelled images, after GatherFeatures; nil for other data.
func (t *Training) UnlabelledFeatures() []float32 {
	if t.backbone.unlabelled == nil {
		return nil
	}
	return t.backbone.images[t.backbone.unlabelled].rows
}

// GatherFeaturesOf prepares a selection of the images for Embed, if features are cached.
func (t *Training) GatherFeaturesOf(ctx context.Context, g *Group, split *dataset.Split) error {
	if t.backbone == nil {
		return nil
	}
	return t.backbone.prepare(ctx, g, split, false)
}

// Extractor is the network that computes the cached features, with inner blocks if the run may use them.
func (t *Training) Extractor() *model.Network { return t.backbone.extractorNetwork() }

// PoolFeatures returns the cached features of the pool, by Plan.FeatureRow, after GatherFeatures.
func (t *Training) PoolFeatures() []float32 { return t.backbone.images[t.backbone.pool].rows }

// prepare gives all workers the features of a split, which are copied from those of the pool. training says that it is the training split.
func (t *frozenBackbone) prepare(ctx context.Context, g *Group, split *dataset.Split, training bool) error {
	from := t.pool
	if !training { // the test split is prepared first, and that gathers the pool
		if err := t.gather(ctx, g, from); err != nil {
			return fmt.Errorf("features: %w", err)
		}
	}
	if t.images[split] == nil {
		t.images[split] = &featureRows{rows: t.fromPool(split, training)}
	}
	return nil
}

// fromPool returns the features of a split. In training, a broken image is replaced by another image of its class.
func (t *frozenBackbone) fromPool(split *dataset.Split, training bool) (rows []float32) {
	// A row of the pool may have inner blocks after the plain network's features, so stride can exceed width.
	width, pool := t.network.Features.Size(), t.images[t.pool].rows
	stride := t.width()
	whole := map[int][]float32{} // features of an intact image of each class
	for i, im := range split.Images {
		// Place is the image's index in the pool. A broken image has a row of zeros there.
		row := pool[t.cfg.Data.Place(split, i)*stride:][:width]
		rows = append(rows, row...)
		if !evaluate.IsZero(row) {
			whole[im.Class] = row
		}
	}
	for i, im := range split.Images {
		if row := rows[i*width:][:width]; training && evaluate.IsZero(row) {
			copy(row, whole[im.Class])
		}
	}
	return rows
}

// gather gives all workers the features of all images of a split. If one worker has them, it broadcasts them to the workers that have
// joined since. Otherwise each worker computes a part.
func (t *frozenBackbone) gather(ctx context.Context, g *Group, split *dataset.Split) error {
	width, k := t.width(), t.images[split]
	if k == nil {
		k = &featureRows{rows: make([]float32, len(split.Images)*width)}
		t.images[split] = k
	}
	has, err := g.WhoHas(ctx, k.whole)
	switch {
	case err != nil:
	case slices.Contains(has, true):
		err = g.Broadcast(ctx, 0, "features", has, k.rows)
	default:
		err = t.computeAll(ctx, g, split, k)
	}
	k.whole = k.whole || err == nil
	return err
}

// embed writes the embeddings of images [lo, hi) of a split to dst, from their cached features.
func (t *frozenBackbone) embed(ctx context.Context, e *evaluate.Embedder, dst []float32, split *dataset.Split, lo, hi int) error {
	width := e.Network.Input.Size()
	features := t.images[split].rows[lo*width : hi*width]
	err := e.EmbedEach(ctx, dst, hi-lo, func(_ context.Context, row []float32, i int) error {
		copy(row, features[i*width:])
		return nil
	})
	for i := range hi - lo {
		if evaluate.IsZero(features[i*width : (i+1)*width]) { // the image is broken
			clear(dst[i*e.Width() : (i+1)*e.Width()])
		}
	}
	return err
}
