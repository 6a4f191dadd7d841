package pretrained

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// pixels describes the preprocessing that turns images into a network's input, in the terms of recipe.Data.
type pixels struct {
	size, resize int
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
// of the model's input, or 0.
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

// normalise reads the mean and the standard deviation.
func (p *pixels) normalise(f fields, mean, std string, fallback pixels) {
	p.mean, p.std = f.numbers(mean, 3, fallback.mean), f.numbers(std, 3, fallback.std)
	if slices.Min(p.std) <= 0 {
		f.refuse(std, "it must be positive")
	}
}

// filterOf reads the name of a filter, or Pillow's number for it.
func filterOf(f fields, key, fallback string) string {
	switch show(f.get(key)) {
	case "null", `"random"`: // a random filter is only for training
		return fallback
	case `"bilinear"`, "2":
		return dataset.FilterExact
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
