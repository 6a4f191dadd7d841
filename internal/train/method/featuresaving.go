package method

import (
	"context"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/featurecache"
)

// leastSaved is the number of images from which their features are worth saving in the output folder.
const leastSaved = 512

// resumeExtraction takes the features that earlier workers have saved in the output folder, and sets k.saved for those that follow.
// Saving is only a precaution, so its errors end nothing.
func (t *frozenBackbone) resumeExtraction(ctx context.Context, g *Group, x extractor, split *dataset.Split, k *featureRows) {
	k.saved = nil
	if t.cfg.Cache.InOutput == "" || len(k.sums) < leastSaved {
		return
	}
	sizes := make([]int, len(k.blocks))
	for b, images := range k.blocks {
		sizes[b] = len(images) * t.width()
	}
	saved, err := featurecache.OpenSaved(ctx, t.cfg.Cache.InOutput, sizes, g.World, t.maker(x, split != t.cfg.Data.Test), k.sums)
	if err == nil {
		err = saved.Load(t.cfg.Monitor.WithLiveness(ctx), func(block int, rows []float32) {
			k.put(k.blocks[block], rows)
			k.done[block] = true
		})
	}
	if err != nil {
		t.cfg.Log.Warn("saved features cannot be read, and are computed again", "error", err)
	}
	k.saved = saved
}

// finishBlock takes the features of a block.
func (t *frozenBackbone) finishBlock(ctx context.Context, k *featureRows, block int, rows []float32) {
	k.put(k.blocks[block], rows)
	k.done[block] = true
	t.warnIfUnsaved(k.saved.Add(ctx, block, rows))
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
