package codec

import (
	"bytes"
	"image"
	"image/draw"
)

// Transparency is laid over white. If an image is blank over white but not over black, as a white logo is, it is laid over black.

// blankRange is the most by which the values of a blank image differ.
const blankRange = 15

// ToRGBA returns an opaque copy of img. Any transparency is laid over the white or black background.
func ToRGBA(img image.Image) *image.RGBA {
	flat, _ := flatten(img, nil)
	return flat
}

// flatten lays img over its background, and reports whether that is black. If part is not nil, flatten returns what part makes of the
// pixels, and chooses the background by that result.
func flatten(img image.Image, part func(*image.RGBA) *image.RGBA) (flat *image.RGBA, onBlack bool) {
	known, ok := img.(interface{ Opaque() bool })
	opaque := ok && known.Opaque()
	over := func(ground image.Image) *image.RGBA {
		b := img.Bounds()
		dst := image.NewRGBA(image.Rect(0, 0, b.Dx(), b.Dy()))
		if opaque {
			draw.Draw(dst, dst.Rect, img, b.Min, draw.Src)
		} else {
			draw.Draw(dst, dst.Rect, ground, image.Point{}, draw.Src)
			draw.Draw(dst, dst.Rect, img, b.Min, draw.Over)
		}
		if part != nil {
			return part(dst)
		}
		return dst
	}
	flat = over(image.White)
	if opaque || !staysNear(flat, []uint8{0xff, 0xff, 0xff}) {
		return flat, false
	}
	if dark := over(image.Black); !staysNear(dark, dark.Pix) {
		return dark, true
	}
	return flat, false
}

// staysNear reports whether all pixels of an image without padding are within blankRange of a colour.
func staysNear(img *image.RGBA, rgb []uint8) bool {
	for px := img.Pix; len(px) > 0; px = px[4:] {
		for c, v := range px[:3] {
			if max(v, rgb[c])-min(v, rgb[c]) > blankRange {
				return false
			}
		}
	}
	return true
}

// MayBeTransparent tells without decoding a file whether it can have transparency.
func MayBeTransparent(data []byte) bool {
	const colourType, alphaBit = 25, 4 // offset of the colour type in a PNG file, and its alpha flag
	f := Sniff(data)
	if f != nil && f.Name == "PNG" && len(data) > colourType {
		return data[colourType]&alphaBit != 0 || bytes.Contains(data, []byte("tRNS"))
	}
	return f != nil && !f.alwaysOpaque()
}

// HasOpaqueName reports whether a file has the extension of a format without transparency.
func HasOpaqueName(file string) bool {
	f := Named(file)
	return f != nil && f.alwaysOpaque()
}

func (f *format) alwaysOpaque() bool { return f.Name == "JPEG" || f.Name == "PGM" || f.Name == "PPM" }
