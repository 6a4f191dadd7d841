package split

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/dataset"
)

// One process decodes the images whose thumbnails a run compares, and all GPUs of the run wait meanwhile. So a caller that holds GPUs
// bounds the number of these images with Source.MostDecoded. The bound can only refuse a run, and never changes its split.

// workload describes the images whose thumbnails one search for near-duplicates needs.
type workload struct {
	images int // images is their number.
	first  int // first is the index of one of them in the pool.
}

func workloadOf(classes [][]int) workload {
	if len(classes) == 0 {
		return workload{}
	}
	return workload{images: countAll(classes), first: classes[0][0]}
}

// CheckDecoding returns the error with which a run of the plan is refused, if it may decode at most limit images for near-duplicates.
// It decodes no image. A run that has begun is never refused.
func (p *Plan) CheckDecoding(ctx context.Context, limit int) error {
	if p.hasBegun {
		return nil
	}
	if err := p.checkWorkload(ctx, p.drawWorkload, limit); err != nil {
		return err
	}
	return p.CheckDecodingOfTest(ctx, limit)
}

// CheckDecodingOfTest is CheckDecoding for a run that is told the near-duplicates of its draw. Its test may still have to decode images.
func (p *Plan) CheckDecodingOfTest(ctx context.Context, limit int) error {
	if p.hasBegun || limit == 0 || !p.ChecksNearTraining() {
		return nil
	}
	return p.checkWorkload(ctx, workloadOf(trainingAndQueriesByClass(p.Pool, p.Test)), limit)
}

// checkWorkload refuses a workload of more than limit images, unless a pack has their thumbnails. A limit of 0 means no limit.
func (p *Plan) checkWorkload(ctx context.Context, w workload, limit int) error {
	if !exceeds(w.images, limit) {
		return nil
	}
	// One image stands for all, since the thumbnails of a large pack take long to read.
	stored, err := p.Pool.StoresThumbnail(ctx, w.first)
	if err != nil || stored {
		return err
	}
	remedy := "pack the dataset"
	if p.set.Layout == dataset.LayoutPack {
		remedy = "this pack lacks their thumbnails, so make a new one"
	}
	return fmt.Errorf("a cluster's GPUs would wait while %d images are decoded to find near-duplicates, and the limit is %d; "+
		"%s in a job without GPUs (`metrix data pack DATASET PACK`) and train on PACK, or skip the search with --set data.near_duplicates=ignore",
		w.images, limit, remedy)
}

// bounded wraps a finder for the plan's pool, so that it refuses to decode more than limit images.
func (p *Plan) bounded(ctx context.Context, find finder, limit int) finder {
	return func(classes [][]int) ([][2]int, error) {
		if err := p.checkWorkload(ctx, workloadOf(classes), limit); err != nil {
			return nil, err
		}
		return find(classes)
	}
}

// measuring wraps a finder, so that it keeps its largest workload in dst.
func measuring(dst *workload, find finder) finder {
	return func(classes [][]int) ([][2]int, error) {
		if w := workloadOf(classes); w.images > dst.images {
			*dst = w
		}
		return find(classes)
	}
}

// findNothing is the finder of a plan that is only estimated.
func findNothing([][]int) ([][2]int, error) { return nil, nil }
