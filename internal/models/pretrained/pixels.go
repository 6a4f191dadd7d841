package pretrained

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// pixels describes the preprocessing that turns images into a network's input, in the terms of recipe.Data.
type pixels struct {
	size, resize int // the side of the input, and the side to which an image is resized before the crop
	fit, filter  string
	mean, std    []float64
}

// The preprocessing that families of models are usually trained with.
var (
	imageNet     = pixels{224, 256, dataset.FitCrop, dataset.FilterBilinear, []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}}
	siglipPixels = pixels{224, 224, dataset.FitSqueeze, dataset.FilterBicubic, []float64{0.5, 0.5, 0.5}, []float64{0.5, 0.5, 0.5}}
	clipPixels   = pixels{224, 224, dataset.FitCropDown, dataset.FilterBicubic,
		[]float64{0.48145466, 0.4578275, 0.40821073}, []float64{0.26862954, 0.26130258, 0.27577711}}
)

// guess returns the usual preprocessing of an architecture, and the name of that convention, such as "CLIP". side is the side
// of the model's input, or 0 if it is unknown. ImageNet's convention ignores it.
func guess(arch string, side int) (p pixels, convention string) {
	switch {
	case isCLIP(arch):
		p, convention = clipPixels, "CLIP"
	case strings.HasPrefix(arch, "siglip"):
		p, convention = siglipPixels, "SigLIP"
	default:
		return imageNet, "ImageNet"
	}
	if side > 0 {
		p.size, p.resize = side, side
	}
	return p, convention
}

// The functions below read f, an object of a model's configuration file. f.refuse records an error for a key, and reading goes on.

// normalise sets the mean and the standard deviation from two keys of f. For a missing key it takes the value of fallback.
func (p *pixels) normalise(f fields, meanKey, stdKey string, fallback pixels) {
	p.mean, p.std = f.numbers(meanKey, 3, fallback.mean), f.numbers(stdKey, 3, fallback.std)
	if slices.Min(p.std) <= 0 {
		f.refuse(stdKey, "it must be positive")
	}
}

// filterOf reads the name of a filter, or Pillow's number for it.
func filterOf(f fields, key, fallback string) string {
	switch show(f.get(key)) { // show writes the value as JSON.
	case "null", `"random"`: // a random filter is only for training
		return fallback
	case `"bilinear"`, "2":
		return dataset.FilterExact // bilinear, bit for bit as in Pillow
	case `"bicubic"`, "3":
		return dataset.FilterBicubic
	case `"lanczos"`, "1":
		return dataset.FilterLanczos
	}
	f.refuse(key, "metrix has the filters bilinear, bicubic and lanczos")
	return fallback
}

// cropShare reads crop_pct, the share of the resized side that the centre crop keeps.
func cropShare(f fields) float64 {
	const usual = 0.875
	share := f.number("crop_pct", usual)
	if share < 0.1 || share > 1 {
		f.refuse("crop_pct", "it must be from 0.1 to 1, since metrix does not pad images")
		return usual
	}
	return share
}
