package evaluate

import (
	"cmp"
	"context"
	"image"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// muchCropped is the ratio between the proportions of an image and of the input from which a centre crop discards much. It lies between
// those of 4:3 and of 3:2 photographs for a square input.
const muchCropped = 1.4

// Crop is what the centre crop does to a typical image.
type Crop struct {
	Side      string  // "width" or "height"
	Discarded float64 // the share of that side
}

// MeasureCrop decodes a few evenly spaced images of some splits. It returns nil unless a transform discards much of most of them.
func MeasureCrop(ctx context.Context, t *dataset.Transform, splits ...*dataset.Split) *Crop {
	if t.Fit == dataset.FitSqueeze {
		return nil
	}
	input := t.Bounds()
	var wider []float64 // by which factor the images are wider than the input, in proportion
	for _, size := range sampleSizes(ctx, splits) {
		wider = append(wider, float64(size.X*input.Y)/float64(size.Y*input.X))
	}
	if len(wider) == 0 {
		return nil
	}
	excess := func(ratio float64) float64 { return max(ratio, 1/ratio) }
	slices.SortFunc(wider, func(a, b float64) int { return cmp.Compare(excess(a), excess(b)) })
	median := wider[len(wider)/2]
	if excess(median) < muchCropped {
		return nil
	}
	crop := &Crop{Side: "width", Discarded: 1 - float64(input.Y)/float64(t.Resized().Y)/excess(median)}
	if median < 1 {
		crop.Side = "height"
	}
	return crop
}

// sampleSizes returns the sizes of some images. Those that cannot be read are left out.
func sampleSizes(ctx context.Context, splits []*dataset.Split) []image.Point {
	const sample = 15
	splits = slices.DeleteFunc(slices.Clone(splits), func(s *dataset.Split) bool { return s == nil })
	images := 0
	for _, s := range splits {
		images += len(s.Images)
	}
	sizes := make([]image.Point, min(sample, images))
	_ = parallel.Each(ctx, runtime.GOMAXPROCS(0), len(sizes), func(k int) error { // an interrupted command says so itself
		i, rest := k*images/len(sizes), splits
		for i >= len(rest[0].Images) {
			i, rest = i-len(rest[0].Images), rest[1:]
		}
		img, err := rest[0].Decode(i)
		if err == nil {
			sizes[k] = img.Rect.Size()
		}
		return nil
	})
	return slices.DeleteFunc(sizes, func(size image.Point) bool { return size.X == 0 || size.Y == 0 })
}
