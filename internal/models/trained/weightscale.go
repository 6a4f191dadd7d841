package trained

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// WeightScale measures recipe.Facts.WeightScale, the typical size of the initial model's convolution weights (see medianRMS). It is 0
// for weights that cannot be read: Begin says why, before any training.
func WeightScale(m recipe.Model) float64 {
	_, tensors, err := loadInitial(m, nil, "")
	if err != nil {
		return 0
	}
	return medianRMS(tensors)
}

// medianRMS is the median, over convolutions, of the root mean square of their weights; 0 without any.
func medianRMS(tensors []checkpoint.Tensor) float64 {
	var scales []float64
	for _, t := range tensors {
		if len(t.Shape) != 4 || len(t.Data) == 0 {
			continue
		}
		var squares float64
		for _, w := range t.Data {
			squares += float64(w) * float64(w) // the product is exact, so a fused multiply-add changes nothing
		}
		scales = append(scales, math.Sqrt(squares/float64(len(t.Data))))
	}
	if len(scales) == 0 {
		return 0
	}
	slices.Sort(scales)
	return scales[len(scales)/2]
}
