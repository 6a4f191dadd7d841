package evaluate

import (
	"cmp"
	"context"
	"image"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
)

// muchCropped is the factor between the aspect ratios of an image and of the input from which a centre crop discards much. For a
// square input, it lies between the factors of 4:3 and of 3:2 photographs.
const muchCropped = 1.4

// Crop is what the centre crop does to a typical image.
type Crop struct {
	Side      string  // "width" or "height"
	Discarded float64 // share of that side that is discarded
}

// MeasureCrop decodes a few evenly spaced images of the splits, and returns what the transform's crop does to the median one. It
// returns nil unless the crop discards much of that image.
func MeasureCrop(ctx context.Context, t *dataset.Transform, splits ...*dataset.Split) *Crop {
	if t.Fit == dataset.FitSqueeze {
		return nil
	}
	input := t.Bounds()
	var relativeRatios []float64 // each image's aspect ratio divided by the input's
	for _, size := range sampleSizes(ctx, splits) {
		relativeRatios = append(relativeRatios, float64(size.X*input.Y)/float64(size.Y*input.X))
	}
	if len(relativeRatios) == 0 {
		return nil
	}
	// excess is the factor by which an image is too wide or too tall.
	excess := func(ratio float64) float64 { return max(ratio, 1/ratio) }
	slices.SortFunc(relativeRatios, func(a, b float64) int { return cmp.Compare(excess(a), excess(b)) })
	median := relativeRatios[len(relativeRatios)/2]
	if excess(median) < muchCropped {
		return nil
	}
	// The image is resized to a little more than the input, so the crop keeps a share even of its shorter side. Of the other side it
	// keeps less, by the factor by which the image is too long.
	keptOfShorter := float64(input.Y) / float64(t.Resized().Y)
	crop := &Crop{Side: "width", Discarded: 1 - keptOfShorter/excess(median)}
	if median < 1 {
		crop.Side = "height"
	}
	return crop
}

// sampleSizes returns the sizes of a few evenly spaced images. Unreadable images are left out.
func sampleSizes(ctx context.Context, splits []*dataset.Split) []image.Point {
	const sample = 15
	splits = slices.DeleteFunc(slices.Clone(splits), func(s *dataset.Split) bool { return s == nil })
	images := 0
	for _, s := range splits {
		images += len(s.Images)
	}
	sizes := make([]image.Point, min(sample, images))
	_ = parallel.Each(ctx, processors.Cores(), len(sizes), func(k int) error { // An interrupted command reports that itself.
		// i counts the images of all splits together, and is reduced to an index in one of them.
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
