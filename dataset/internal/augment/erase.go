package augment

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Erase replaces a random rectangle with Gaussian noise of standard deviation 1 (Zhong et al. 2020), as torchvision's RandomErasing
// does with value "random". The rectangle's area is 2 to 33 % of the image, and its height 0.3 to 3.3 times its width.
// dst has the shape [3, height, width].
func Erase(dst []float32, width, height int, r *random.Rand) {
	const attempts = 10 // A rectangle that does not fit the image is drawn again.
	for range attempts {
		area := float64(width*height) * r.Range(0.02, 0.33)
		ratio := math.Exp(r.Range(math.Log(0.3), math.Log(3.3)))
		h := int(math.RoundToEven(math.Sqrt(area * ratio)))
		w := int(math.RoundToEven(math.Sqrt(area / ratio)))
		if h >= height || w >= width {
			continue
		}
		y, x := r.IntN(height-h+1), r.IntN(width-w+1)
		for i := range 3 * h { // the rows of all channels
			channel, top := i/h, y+i%h
			row := dst[(channel*height+top)*width+x:][:w]
			for k := range row {
				row[k] = float32(r.Norm())
			}
		}
		return
	}
}
