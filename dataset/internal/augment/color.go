// Package augment applies colour jitter, RandAugment and random erasing to a cropped image, which is three planes of floats.
package augment

import "github.com/metrixml/metrix/internal/numeric/random"

// Tint is a colour jitter: a change of brightness, contrast and saturation, in this order, each by its own factor. They are blends
// with black, with the mean gray, and with each pixel's gray. Values are clamped to 0..1 after each change. Every product is
// rounded separately (the conversions forbid fused multiply-add), so that every machine computes the same bits.
type Tint struct {
	Brightness, Contrast, Saturation float32
}

// PlainTint changes nothing.
var PlainTint = Tint{1, 1, 1}

// DrawTint draws the factors from [1-spread, 1+spread]; nothing is drawn if spread is 0.
func DrawTint(r *random.Rand, spread float64) Tint {
	if spread <= 0 {
		return PlainTint
	}
	factor := func() float32 { return float32(r.Range(1-spread, 1+spread)) }
	return Tint{Brightness: factor(), Contrast: factor(), Saturation: factor()}
}

// Brighten changes the brightness of a level of 0..1.
func (c Tint) Brighten(level float32) float32 { return clamp(level * c.Brightness) }

// Recolour changes the contrast and saturation of planes with values in 0..1, whose brightness is changed already.
// It then normalises them with mean and std.
func (c Tint) Recolour(dst []float32, mean, std [3]float32) {
	plane := len(dst) / 3
	red, green, blue := dst[:plane], dst[plane:][:plane], dst[2*plane:][:plane]
	var sum float64
	for i, r := range red {
		sum += float64(luma(r, green[i], blue[i]))
	}
	offset := float32(sum/float64(plane)) * (1 - c.Contrast)
	m, scale := mean, [3]float32{1 / std[0], 1 / std[1], 1 / std[2]}
	for i := range red {
		r := clamp(float32(red[i]*c.Contrast) + offset)
		g := clamp(float32(green[i]*c.Contrast) + offset)
		b := clamp(float32(blue[i]*c.Contrast) + offset)
		gray := luma(r, g, b) * (1 - c.Saturation)
		red[i] = (clamp(float32(r*c.Saturation)+gray) - m[0]) * scale[0]
		green[i] = (clamp(float32(g*c.Saturation)+gray) - m[1]) * scale[1]
		blue[i] = (clamp(float32(b*c.Saturation)+gray) - m[2]) * scale[2]
	}
}

// luma is the gray of ITU-R BT.601.
func luma(r, g, b float32) float32 { return float32(0.299*r) + float32(0.587*g) + float32(0.114*b) }

// clamp is min(max(v, 0), 1) for numbers other than NaN, three times as fast.
func clamp(v float32) float32 {
	if v < 0 {
		return 0
	}
	if v > 1 {
		return 1
	}
	return v
}
