package dataset

import (
	"image"
	"image/color"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// The reference resizes the whole image as Eval does, pads it, and cuts at the place that torchvision's RandomCrop would draw.
func TestAFixedCropIsAWindowOfTheResizedAndPaddedImage(t *testing.T) {
	noise := random.Of(1, random.Test)
	img := image.NewRGBA(image.Rect(0, 0, 30, 20))
	for i := range 30 * 20 {
		img.Set(i%30, i/30, color.RGBA{uint8(1 + noise.IntN(255)), uint8(1 + noise.IntN(255)), uint8(1 + noise.IntN(255)), 255})
	}
	for fit, full := range map[string]image.Point{FitCrop: {15, 10}, FitSqueeze: {10, 10}} {
		whole := Transform{Size: full.Y, Width: full.X, Fit: FitSqueeze, Filter: FilterExact, Mean: [3]float32{0.5, 0.25, 0}, Std: [3]float32{1, 1, 1}}
		resized := make([]float32, 3*whole.pixelCount())
		whole.Eval(resized, img)
		for _, padding := range []int{0, 2, 9} {
			crop := whole
			crop.Size, crop.Width, crop.Resize, crop.Fit = 8, 0, 10, fit
			crop.FixedCrop, crop.Padding, crop.Flip = true, padding, 0.5
			for seed := range uint64(100) {
				draw := random.Of(seed, random.Test)
				top := draw.IntN(full.Y+2*padding-7) - padding
				left := draw.IntN(full.X+2*padding-7) - padding
				flipped := draw.Float64() < 0.5

				got, bytes := make([]float32, 3*64), make([]byte, 3*64)
				for i := range bytes {
					got[i], bytes[i] = 7, 7
				}
				crop.Train(got, img, random.Of(seed, random.Test))
				require.Equal(t, flipped, crop.trainBytes(bytes, raster.Of(img), random.Of(seed, random.Test)))
				for i, value := range got {
					c, y, x := i/64, i/8%8, i%8
					if flipped {
						x = 7 - x
					}
					want := -crop.Mean[c]
					if image.Pt(left+x, top+y).In(image.Rectangle{Max: full}) {
						want = resized[(c*full.Y+top+y)*full.X+left+x]
					}
					if level := byte(math.Round(255 * float64(want+crop.Mean[c]))); value != want || bytes[3*(8*y+x)+c] != level {
						t.Fatalf("%s, padding %d, seed %d: value %d is %v and %d, not %v and %d", fit, padding, seed, i, value, bytes[3*(8*y+x)+c], want, level)
					}
				}
			}
		}
	}
}
