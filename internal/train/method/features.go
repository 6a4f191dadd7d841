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
	inner      *innerModel    // nil unless the search decides on inner blocks
	pool       *dataset.Split // all images of the dataset, including held-out ones; or the sample of a head search
	unlabelled *dataset.Split // the unlabelled images of a catalogue; nil for other data

	// bySplit has the features that are at hand. Those of pool and unlabelled are computed (gather). Those of any other split are
	// copied from the pool's (selectRows), and have only the field rows.
	bySplit map[*dataset.Split]*featureRows
}

// featureRows are the features of a split.
type featureRows struct {
	rows   []float32 // one row of features for each image
	hashes []string  // content hash of each image
	// blocks lists the images of each batch in which features are computed. It is nil until the images have been hashed.
	blocks   [][]int
	done     []bool              // for each block, whether this worker has its features
	complete bool                // this worker has the features of all images
	saved    *featurecache.Saved // saves the features in the output folder while they are computed
}

func newFrozenBackbone(cfg *Config) (*frozenBackbone, error) {
	n, err := cfg.Recipe.NewNetwork()
	if err != nil {
		return nil, err
	}
	inner, err := newInnerModel(cfg.Recipe)
	if err != nil {
		return nil, err
	}
	pool := cfg.Data.Pool()
	if cfg.Plan != nil && cfg.Plan.Featured != nil {
		pool = pool.Select(cfg.Plan.Featured)
	}
	return &frozenBackbone{
		cfg: cfg, inner: inner, network: n, blocks: engine.NewBlocks(n, 0),
		pool: pool, unlabelled: split.Unlabelled(cfg.Data), bySplit: map[*dataset.Split]*featureRows{},
	}, nil
}

// weights returns the weights and statistics that no step trains.
func (t *frozenBackbone) weights() [][]float32 {
	frozen := [][]float32{t.blocks.Backbone.Of(t.blocks.Weights), t.blocks.Buffers}
	if t.inner != nil {
		frozen = append(frozen, t.inner.head)
	}
	return frozen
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
	if err := t.backbone.prepare(ctx, g, t.Data.Test); err != nil {
		return err
	}
	t.backbone.selectRows(t.Data.Train, replaceBroken)
	t.Batches.Features = t.backbone.bySplit[t.Data.Train].rows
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
	return t.backbone.bySplit[t.backbone.unlabelled].rows
}

// GatherFeaturesOf prepares a selection of the images for Embed, if features are cached.
func (t *Training) GatherFeaturesOf(ctx context.Context, g *Group, split *dataset.Split) error {
	if t.backbone == nil {
		return nil
	}
	return t.backbone.prepare(ctx, g, split)
}

// Extractor is the network that computes the cached features, with inner blocks if the run may use them.
func (t *Training) Extractor() *model.Network { return t.backbone.extractorNetwork() }

// PoolFeatures returns the cached features of the pool, after GatherFeatures. Plan.FeatureRow gives the row of an image.
func (t *Training) PoolFeatures() []float32 { return t.backbone.bySplit[t.backbone.pool].rows }

// prepare gives all workers the features of a split that is to be embedded. They are copied from those of the pool.
func (t *frozenBackbone) prepare(ctx context.Context, g *Group, split *dataset.Split) error {
	if err := t.gather(ctx, g, t.pool); err != nil {
		return fmt.Errorf("features: %w", err)
	}
	t.selectRows(split, keepBroken)
	return nil
}

// brokenRows says what becomes of the row of a broken image.
type brokenRows int

const (
	keepBroken    brokenRows = iota // it stays zeros, which scores leave out
	replaceBroken                   // it gets the features of another image of its class, for training
)

// selectRows copies the features of a split from the pool, unless the split has them already. The pool must have been gathered.
func (t *frozenBackbone) selectRows(split *dataset.Split, broken brokenRows) {
	if t.bySplit[split] == nil {
		t.bySplit[split] = &featureRows{rows: t.fromPool(split, broken)}
	}
}

// fromPool returns a copy of the features of a split, without those of inner blocks.
func (t *frozenBackbone) fromPool(split *dataset.Split, broken brokenRows) (rows []float32) {
	// A row of the pool may have inner blocks after the plain network's features, so stride can exceed width.
	width, pool := t.network.Features.Size(), t.bySplit[t.pool].rows
	stride := t.width()
	intactRow := map[int][]float32{} // features of an intact image of each class
	for i, im := range split.Images {
		// Place is the image's index in the pool. A broken image has a row of zeros there.
		row := pool[t.cfg.Data.Place(split, i)*stride:][:width]
		rows = append(rows, row...)
		if !evaluate.IsZero(row) {
			intactRow[im.Class] = row
		}
	}
	for i, im := range split.Images {
		row := rows[i*width:][:width]
		if broken == replaceBroken && evaluate.IsZero(row) {
			copy(row, intactRow[im.Class])
		}
	}
	return rows
}

// gather gives all workers the features of all images of a split. If one worker has them, it broadcasts them to the workers that have
// joined since. Otherwise each worker computes a part.
func (t *frozenBackbone) gather(ctx context.Context, g *Group, split *dataset.Split) error {
	width, features := t.width(), t.bySplit[split]
	if features == nil {
		features = &featureRows{rows: make([]float32, len(split.Images)*width)}
		t.bySplit[split] = features
	}
	has, err := g.WhoHas(ctx, features.complete)
	if err != nil {
		return err
	}
	if slices.Contains(has, true) {
		err = g.Broadcast(ctx, 0, "features", has, features.rows)
	} else {
		err = t.computeAll(ctx, g, split, features)
	}
	if err != nil {
		return err
	}
	features.complete = true
	return nil
}

// embed writes the embeddings of images [lo, hi) of a split to dst, from their cached features.
func (t *frozenBackbone) embed(ctx context.Context, e *evaluate.Embedder, dst []float32, split *dataset.Split, lo, hi int) error {
	width := e.Network.Input.Size()
	features := t.bySplit[split].rows[lo*width : hi*width]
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
