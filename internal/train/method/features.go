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

// frozenBackbone holds the backbone and the features of a run whose recipe sets model.features: cached. The steps then train only a
// head, whose inputs are these features. Each rank computes the features of a part of the images, and receives the rest from the
// other ranks. Checkpoints have the whole network.
//
// The pool is one split with all labelled images of the dataset: training, held-out and test images. Their features are computed once,
// and the training, validation and test splits copy their rows from there. An image's row in the pool is Data.Place. A broken image,
// one that cannot be read, has a row of zeros.
//
// A head search is a run on cached features that fits several heads and selects one by validation. If it takes a sample of the images
// (Plan.Featured), the pool has only that sample, and Plan.FeatureRow gives an image's row.
type frozenBackbone struct {
	cfg        *Config
	network    *model.Network // the whole network, backbone and head
	params     *engine.Blocks // its weights and batch norm statistics; the head's are copied from the steps on demand
	inner      *innerModel    // the variant with inner blocks; nil unless a head search compares it with the plain model
	pool       *dataset.Split // the images whose features are computed; see above
	unlabelled *dataset.Split // the unlabelled images of a catalogue; nil for other data

	// bySplit has the features that are at hand. Those of pool and unlabelled are computed (gather). Those of any other split are
	// copied from the pool's (selectRows), and have only the field rows.
	bySplit map[*dataset.Split]*featureRows
}

// featureRows are the features of a split.
type featureRows struct {
	rows   []float32 // one row of features for each image
	hashes []string  // content hash of each image
	// blocks lists the images whose features are computed together (featurecompute.go). It is nil until the images have been hashed.
	blocks   [][]int
	done     []bool              // for each block, whether this worker has its features
	complete bool                // this worker has the features of all images
	saved    *featurecache.Saved // saves the features in the output folder while they are computed
}

// newFrozenBackbone allocates the whole network. The caller initialises its weights, and no features are computed yet.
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
	if cfg.Plan != nil && cfg.Plan.Featured != nil { // A head search needs the features of only this sample.
		pool = pool.Select(cfg.Plan.Featured)
	}
	return &frozenBackbone{
		cfg: cfg, inner: inner, network: n, params: engine.NewBlocks(n, 0), // The 0 leaves no room for proxies.
		pool: pool, unlabelled: split.Unlabelled(cfg.Data), bySplit: map[*dataset.Split]*featureRows{},
	}, nil
}

// frozenState returns what no step trains, without copying it: the backbone's weights, the batch norm statistics (Buffers), and any
// head for inner blocks.
func (fb *frozenBackbone) frozenState() [][]float32 {
	frozen := [][]float32{fb.params.Backbone.Of(fb.params.Weights), fb.params.Buffers}
	if fb.inner != nil {
		frozen = append(frozen, fb.inner.head)
	}
	return frozen
}

// GatherFeatures gives all ranks the features of the pool. It does nothing unless features are cached.
//
// A head search that guesses labels or takes a sample trains no step on batches. It gets only the pool and any unlabelled images. Every
// other run also gets the rows of Data.Train, for its batches, and of Data.Test, which has the validation images if the run validates.
func (t *Training) GatherFeatures(ctx context.Context, g *Group) error {
	if t.backbone == nil {
		return nil
	}
	guessesLabels := t.Plan != nil && t.Plan.Guessed > 0
	takesSample := t.Plan != nil && t.Plan.Featured != nil
	if guessesLabels || takesSample {
		return t.backbone.gatherPoolAndUnlabelled(ctx, g)
	}
	if err := t.backbone.gather(ctx, g, t.backbone.pool); err != nil {
		return fmt.Errorf("features: %w", err)
	}
	t.backbone.selectRows(t.Data.Test, keepBroken)
	t.backbone.selectRows(t.Data.Train, replaceBroken)
	// The batches now consist of features in place of images. t.Network is only the head, so its input is one row of features.
	t.Batches.Features = t.backbone.bySplit[t.Data.Train].rows
	t.Batches.Width = t.Network.Input.Size()
	return nil
}

// gatherPoolAndUnlabelled gives all ranks the features of the pool, and of a catalogue's unlabelled images.
func (fb *frozenBackbone) gatherPoolAndUnlabelled(ctx context.Context, g *Group) error {
	for _, images := range []*dataset.Split{fb.pool, fb.unlabelled} {
		if images == nil {
			continue
		}
		if err := fb.gather(ctx, g, images); err != nil {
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

// GatherFeaturesOf gives all ranks the features of a split, which Embed needs, if features are cached. It is for fine-tuning, whose
// pool is complete. A head search, whose pool may be a sample, reads PoolFeatures instead.
func (t *Training) GatherFeaturesOf(ctx context.Context, g *Group, split *dataset.Split) error {
	if t.backbone == nil {
		return nil
	}
	if err := t.backbone.gather(ctx, g, t.backbone.pool); err != nil {
		return fmt.Errorf("features: %w", err)
	}
	t.backbone.selectRows(split, keepBroken)
	return nil
}

// Extractor is the network that computes the cached features, with inner blocks if the run may use them.
func (t *Training) Extractor() *model.Network { return t.backbone.extractorNetwork() }

// PoolFeatures returns the cached features of the pool, after GatherFeatures. Plan.FeatureRow gives the row of an image.
func (t *Training) PoolFeatures() []float32 { return t.backbone.bySplit[t.backbone.pool].rows }

// brokenRows says what becomes of the row of a broken image.
type brokenRows int

const (
	keepBroken    brokenRows = iota // it stays zeros, which scores leave out
	replaceBroken                   // it gets the features of another image of its class, for training
)

// selectRows copies the features of a split from the pool, unless the split has them already. The pool must have been gathered, and
// must not be a sample. Since the first copy is kept, all calls for a split must agree on broken: only Data.Train has replaceBroken.
func (fb *frozenBackbone) selectRows(split *dataset.Split, broken brokenRows) {
	if fb.bySplit[split] == nil {
		fb.bySplit[split] = &featureRows{rows: fb.fromPool(split, broken)}
	}
}

// fromPool returns a copy of the features of a split, without those of inner blocks.
func (fb *frozenBackbone) fromPool(split *dataset.Split, broken brokenRows) (rows []float32) {
	// A row of the pool may have inner blocks after the plain network's features, so stride can exceed width.
	width, pool := fb.network.Features.Size(), fb.bySplit[fb.pool].rows
	stride := fb.featureWidth()      // This is the length of a row of the pool.
	intactRow := map[int][]float32{} // features of an intact image of each class
	for i, im := range split.Images {
		// Place is the image's index in the complete pool. A broken image has a row of zeros there.
		row := pool[fb.cfg.Data.Place(split, i)*stride:][:width]
		rows = append(rows, row...)
		if !evaluate.IsZero(row) {
			intactRow[im.Class] = row
		}
	}
	// A broken image stays zeros if its class has no intact one.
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
func (fb *frozenBackbone) gather(ctx context.Context, g *Group, split *dataset.Split) error {
	width, features := fb.featureWidth(), fb.bySplit[split]
	if features == nil {
		features = &featureRows{rows: make([]float32, len(split.Images)*width)}
		fb.bySplit[split] = features
	}
	// Every rank takes part in WhoHas, even one that has the features. It returns one boolean for each rank.
	rankHasAll, err := g.WhoHas(ctx, features.complete)
	if err != nil {
		return err
	}
	if slices.Contains(rankHasAll, true) {
		// The step, 0, and the phase, "features", only label the messages of this collective.
		err = g.Broadcast(ctx, 0, "features", rankHasAll, features.rows)
	} else {
		err = fb.computeAll(ctx, g, split, features)
	}
	if err != nil {
		return err
	}
	features.complete = true
	return nil
}

// embed writes the embeddings of images [lo, hi) of a split to dst, from their cached features. The network of e is only the head,
// and the split must be in bySplit. A broken image gets an embedding of zeros.
func (fb *frozenBackbone) embed(ctx context.Context, e *evaluate.Embedder, dst []float32, split *dataset.Split, lo, hi int) error {
	width := e.Network.Input.Size()
	features := fb.bySplit[split].rows[lo*width : hi*width]
	// The callback loads the input of image lo+i, which is here a row of features in place of pixels.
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
