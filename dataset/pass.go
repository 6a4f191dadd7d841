package dataset

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// imageRef is an image of a split.
type imageRef struct {
	split *Split
	index int
}

// pass lists images of one set that are read once each, in any order. It reads Parquet files in the order of their rows,
// because a page holds many images, and the order of the classes would decode it for each.
type pass []imageRef

// everyImage returns the pass over all images of some splits, one split after the other.
func everyImage(splits ...*Split) pass {
	var p pass
	for _, s := range splits {
		p = slices.Grow(p, len(s.Images))
		for i := range s.Images {
			p = append(p, imageRef{s, i})
		}
	}
	return p
}

// sampleOf returns the pass over at most n evenly spaced images of each split.
func sampleOf(n int, splits ...*Split) pass {
	var p pass
	for _, s := range splits {
		for i := 0; i < len(s.Images); i += packfile.SampleStride(len(s.Images), n) {
			p = append(p, imageRef{s, i})
		}
	}
	return p
}

// batches returns the indices of p in the order in which to read them. The images of a batch may be read at the same time.
func (p pass) batches() [][]int {
	if len(p) == 0 {
		return nil
	}
	// A set that combines several datasets reads from several sources.
	if _, combined := p[0].split.origin.(*union); combined {
		return p.batchesBySource()
	}
	tree, _ := p[0].split.source().(fileTree) // A pack gives the zero tree, which keeps the order.
	return tree.FileOrder(len(p), func(k int) string { return p[k].split.File(p[k].index) })
}

// each calls visit with every index of p, on the given number of goroutines, until visit fails or ctx ends.
func (p pass) each(ctx context.Context, threads int, visit func(k int) error) error {
	for _, batch := range p.batches() {
		err := parallel.Each(ctx, threads, len(batch), func(n int) error { return visit(batch[n]) })
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// inOrder returns the images in the order in which a single thread should read them.
func (p pass) inOrder() []imageRef {
	var images []imageRef
	for _, k := range slices.Concat(p.batches()...) {
		images = append(images, p[k])
	}
	return images
}
