package method

import (
	"context"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/featurecache"
)

// While the frozen backbone computes the cached features, they are also saved in the output folder (Cache.InOutput), so that a
// preempted run need not compute them again. A block is a batch of images whose features are computed together.

// leastSaved is the smallest number of images whose features are worth saving in the output folder.
const leastSaved = 512

// resumeExtraction loads the features that earlier workers have saved in the output folder, and sets features.saved to save further ones.
// Saving is only a precaution, so its errors are only logged. If nothing is to be saved, features.saved is nil, and its Add does nothing.
func (t *frozenBackbone) resumeExtraction(ctx context.Context, g *Group, x extractor, split *dataset.Split, features *featureRows) {
	features.saved = nil
	if t.cfg.Cache.InOutput == "" || len(features.hashes) < leastSaved {
		return
	}
	sizes := make([]int, len(features.blocks)) // floats of each block
	for b, images := range features.blocks {
		sizes[b] = len(images) * t.featureWidth()
	}
	// The key and the images' hashes make sure that only features of the same network and images are loaded.
	frozenStatistics := split != t.cfg.Data.Test
	saved, err := featurecache.OpenSaved(ctx, t.cfg.Cache.InOutput, sizes, g.World, t.cacheKey(x, frozenStatistics), features.hashes)
	if err == nil {
		err = saved.Load(t.cfg.Monitor.WithLiveness(ctx), func(block int, rows []float32) {
			features.put(features.blocks[block], rows)
			features.done[block] = true
		})
	}
	if err != nil {
		t.cfg.Log.Warn("saved features cannot be read, and are computed again", "error", err)
	}
	features.saved = saved
}

// finishBlock stores the features of a block, and saves them in the output folder.
func (t *frozenBackbone) finishBlock(ctx context.Context, features *featureRows, block int, rows []float32) {
	features.put(features.blocks[block], rows)
	features.done[block] = true
	t.warnIfUnsaved(features.saved.Add(ctx, block, rows))
}

func (t *frozenBackbone) warnIfUnsaved(err error) {
	if err != nil {
		t.cfg.Log.Warn("features cannot be saved in the output folder, so a preemption would lose them", "error", err)
	}
}

// DeleteSavedFeatures deletes the features that the output folder keeps until the run has its result.
func (t *Training) DeleteSavedFeatures(ctx context.Context) {
	if t.backbone == nil || t.Cache.InOutput == "" {
		return
	}
	if err := featurecache.DeleteSaved(ctx, t.Cache.InOutput); err != nil {
		t.Log.Warn("the saved features are no longer needed, but cannot be deleted", "folder", t.Cache.InOutput, "error", err)
	}
}
