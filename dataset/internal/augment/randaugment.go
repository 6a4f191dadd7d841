package augment

import (
	"image"
	"math"
	"sync"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// RandAugment (Cubuk et al. 2020) applies a number of operations to an image, each drawn from torchvision's list. The operations work
// on the cropped image in 8 bits, and give the same pixels as torchvision does on Pillow images.

// magnitudes is the number of steps that a magnitude can have, from 0.
const magnitudes = 31

// operation is one of the image operations that RandAugment draws from.
type operation struct {
	name string
	// at returns the strength of the operation for a share of the largest magnitude, in [0, 1], and for an image side in pixels.
	// It is nil if the operation has no strength.
	at     func(share float64, side int) float64
	signed bool // the strength is negated with a probability of 1/2
	apply  func(p *raster.Planes, strength float64)
}

// upTo returns a strength that grows linearly from 0 to most.
func upTo(most float64) func(share float64, side int) float64 {
	return func(share float64, _ int) float64 { return float64(float32(most * share)) }
}

// shift is the strength of a translation, in pixels. torchvision moves an image by at most 150/331 of its side.
func shift(share float64, side int) float64 {
	return float64(float32(150.0 / 331 * float64(side) * share))
}

// operations are those of torchvision's RandAugment, in its order. The arguments of Move are an affine transform, row by row, from
// a pixel of the result to its source. Blend mixes the image with another, whose values its function gives: black, or the image in grey.
var operations = []operation{
	{"Identity", nil, false, func(*raster.Planes, float64) {}},
	{"ShearX", upTo(0.3), true, func(p *raster.Planes, m float64) { p.Move([6]float64{1, m, 0, 0, 1, 0}) }},
	{"ShearY", upTo(0.3), true, func(p *raster.Planes, m float64) { p.Move([6]float64{1, 0, 0, m, 1, 0}) }},
	{"TranslateX", shift, true, func(p *raster.Planes, m float64) { p.Move([6]float64{1, 0, -math.Trunc(m), 0, 1, 0}) }},
	{"TranslateY", shift, true, func(p *raster.Planes, m float64) { p.Move([6]float64{1, 0, 0, 0, 1, -math.Trunc(m)}) }},
	{"Rotate", upTo(30), true, (*raster.Planes).Rotate},
	{"Brightness", upTo(0.9), true, func(p *raster.Planes, m float64) { p.Blend(1+m, func(int, int) uint8 { return 0 }) }},
	{"Color", upTo(0.9), true, func(p *raster.Planes, m float64) { p.Blend(1+m, func(_, i int) uint8 { return p.Gray(i) }) }},
	{"Contrast", upTo(0.9), true, (*raster.Planes).Contrast},
	{"Sharpness", upTo(0.9), true, (*raster.Planes).Sharpen},
	{"Posterize", keptBits, false, posterize},
	{"Solarize", solarizeThreshold, false, solarize},
	{"AutoContrast", nil, false, (*raster.Planes).Stretch},
	{"Equalize", nil, false, (*raster.Planes).Equalize},
}

// keptBits is the strength of posterize, which falls from 8 to 4.
func keptBits(share float64, _ int) float64 { return 8 - math.RoundToEven(4*share) }

// posterize keeps the given number of high bits of each value, and clears the others.
func posterize(p *raster.Planes, bits float64) {
	p.LookUp(func(_, v int) int { return v &^ (1<<(8-int(bits)) - 1) })
}

// solarizeThreshold is the strength of solarize, which falls from 255 to 0.
func solarizeThreshold(share float64, _ int) float64 { return float64(float32(255 * (1 - share))) }

// solarize inverts the values from a threshold on.
func solarize(p *raster.Planes, threshold float64) {
	p.LookUp(func(_, v int) int {
		if float64(v) < threshold {
			return v
		}
		return 255 - v
	})
}

// randAugment applies random operations.
func randAugment(p *raster.Planes, r *random.Rand, count, magnitude int) {
	for range count {
		o := operations[r.IntN(len(operations))]
		strength := 0.0
		if o.at != nil {
			side := p.Width
			if o.name == "TranslateY" {
				side = p.Height
			}
			strength = o.at(float64(magnitude)/(magnitudes-1), side)
		}
		if o.signed && r.IntN(2) == 1 {
			strength = -strength
		}
		o.apply(p, strength)
	}
}

var planePool = sync.Pool{New: func() any { return new(raster.Planes) }}

// RandAugment applies count random operations to the planes of dst, which hold values in 0..255. It then maps each channel through
// the lookup table l.
func RandAugment(dst []float32, size image.Point, r *random.Rand, count, magnitude int, l [3][256]float32) {
	p := planePool.Get().(*raster.Planes)
	defer planePool.Put(p)
	p.Load(dst, size.X, size.Y)
	randAugment(p, r, count, magnitude)
	area := size.X * size.Y
	for c := range l {
		for i, v := range p.Planes[c] {
			dst[c*area+i] = l[c][v]
		}
	}
}
