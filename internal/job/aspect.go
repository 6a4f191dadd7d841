package job

import (
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/recipe"
)

// elongated is the ratio of the longer to the shorter side from which images are squeezed. It lies between those of photographs (3:2)
// and of video frames (16:9), and a centre crop keeps less than half of such an image.
const elongated = 1.6

// aspectRatios returns the sorted ratios of width to height of a few evenly spaced images. Those that cannot be read are left out.
func aspectRatios(s *dataset.Split) []float64 {
	const sample = 31
	all := make([]float64, min(sample, len(s.Images)))
	_ = parallel.Each(context.Background(), runtime.GOMAXPROCS(0), len(all), func(k int) error {
		if img, err := s.Decode(k * len(s.Images) / len(all)); err == nil {
			all[k] = float64(img.Rect.Dx()) / float64(img.Rect.Dy())
		}
		return nil
	})
	slices.Sort(all)
	return slices.DeleteFunc(all, func(ratio float64) bool { return ratio == 0 })
}

// squeezing returns the settings that suit elongated images for an input of size x size pixels, and says why. There are none for others.
func squeezing(aspects []float64, size int) (settings []string, why string) {
	var ratios []float64
	for _, a := range aspects {
		ratios = append(ratios, max(a, 1/a))
	}
	if slices.Sort(ratios); len(ratios) == 0 {
		return nil, ""
	}
	median := ratios[len(ratios)/2]
	if median < elongated {
		return nil, fmt.Sprintf("centre-cropped, as the median aspect ratio of %.2f is below %g", median, elongated)
	}
	return []string{"data.fit=" + dataset.FitSqueeze, fmt.Sprint("data.resize=", size)},
		fmt.Sprintf("squeezed to a square, as the median aspect ratio is %.2f; --set data.fit=crop crops the centre", median)
}

// squeezedCrops returns the settings with which the random crops of training are as elongated as the images that evaluation squeezes.
func squeezedCrops(aspects []float64, r *recipe.Recipe) []string {
	if len(aspects) == 0 || r.Data.Width > 0 {
		return nil
	}
	bounded := func(ratio float64) float64 { return max(0.1, min(ratio, 10)) }
	return []string{fmt.Sprintf("data.augment.ratio=[%.3f, %.3f]", bounded(0.75*aspects[len(aspects)/4]), bounded(1.333*aspects[3*len(aspects)/4]))}
}
