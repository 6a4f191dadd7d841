package dataset

import (
	"cmp"
	"encoding/binary"
	"image"
	"math"

	"github.com/metrixml/metrix/dataset/internal/augment"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/pixel"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// Transform turns a decoded image into the network's input: 3 x Size x Width float32, channel by
// channel (R, G, B), row by row, each (v/255 - Mean) / Std. A plane is one such channel. The methods
// do not change a Transform, and are safe for concurrent use.
//
// Sizes, crops and fall-backs follow torchvision's RandomResizedCrop, Resize and CenterCrop, with
// the antialiased bilinear (tent) filter of Pillow, so that published recipes mean the same here;
// results are within one step of 8 bits of theirs. Nothing is allocated.
type Transform struct {
	Size  int // height of the result, pixels
	Width int // width of the result; 0 means Size
	// Before the centre crop, Eval resizes an image until it just covers a rectangle in the proportions of the result. Resize is the
	// height of that rectangle; 0 means Size.
	Resize int
	Scale  [2]float64 // Train: range of the crop's share of the area, in (0, 1]
	Ratio  [2]float64 // Train: range of the crop's width/height, drawn uniformly in its logarithm
	Flip   float64    // Train: probability of a horizontal flip
	Color  float64    // Train: brightness, contrast and saturation each scaled by [1-Color, 1+Color]
	Erase  float64    // Train: probability that a random rectangle becomes noise
	Mean   [3]float32 // mean of R, G, B, on a scale of 0..1
	Std    [3]float32 // standard deviation of R, G, B, on a scale of 0..1
	Filter string     // resampling filter: FilterBilinear (also ""), FilterExact, FilterBicubic or FilterLanczos
	Fit    string     // Eval: FitCrop (also ""), FitCropDown or FitSqueeze

	Operations, Magnitude int // Train: number of RandAugment operations, and their magnitude, 0 to 30

	// FixedCrop replaces Scale and Ratio in Train by torchvision's RandomCrop: the image is resized as in Eval, gets Padding black pixels
	// on each side, and a window of the result's size is drawn from that.
	FixedCrop bool
	Padding   int // pixels on each side, for FixedCrop; >= 0
}

// The filters that a Transform can resize with.
const (
	FilterBilinear = "bilinear" // bilinear, within one 8-bit step of Pillow's result
	FilterExact    = "exact"    // bilinear, bit for bit as in Pillow
	FilterBicubic  = "bicubic"
	FilterLanczos  = "lanczos"
)

// How Eval gives an image the proportions of the result.
const (
	FitCrop     = "crop"      // the shorter side becomes Resize, and the middle is kept, as torchvision does it
	FitCropDown = "crop_down" // like FitCrop, but the margin is rounded down, as in Hugging Face's transformers
	FitSqueeze  = "squeeze"   // both sides become Resize, whatever the proportions, and the middle is kept
)

// Bounds returns the width and height of the result.
func (t *Transform) Bounds() image.Point { return image.Pt(cmp.Or(t.Width, t.Size), t.Size) }

// Resized returns the width and height that Eval resizes an image to, at least, before the centre crop.
func (t *Transform) Resized() image.Point {
	height := cmp.Or(t.Resize, t.Size)
	width := (t.Bounds().X*height + t.Size/2) / t.Size // in the proportion of the result, rounded to the nearest pixel
	return image.Pt(width, height)
}

// pixelCount is the number of pixels of the result.
func (t *Transform) pixelCount() int { return t.Bounds().X * t.Size }

// Train writes a randomly cropped, flipped and coloured version of img to dst, which has
// 3*Size*Width floats. Randomness comes from r alone.
func (t *Transform) Train(dst []float32, img *image.RGBA, r *random.Rand) {
	t.train(dst, raster.Of(img), r)
}

// Eval writes the centre crop of img to dst, which has 3*Size*Width floats.
func (t *Transform) Eval(dst []float32, img *image.RGBA) { t.eval(dst, raster.Of(img)) }

// train is Train for pixels from any source. Reordering its draws from r would change every run. A tint is the random
// scaling of brightness, contrast and saturation; PlainTint changes nothing.
func (t *Transform) train(dst []float32, src raster.Pixels, r *random.Rand) {
	v := t.trainingView(src.W, src.H, r) // This draws the crop: with randomCrop, unless FixedCrop is set.
	v.flip = r.Float64() < t.Flip
	tint := augment.DrawTint(r, t.Color)
	table := t.levelsFor(tint)
	if t.Operations > 0 {
		// RandAugment works on values of 0..255, so the resize leaves them as they are. RandAugment applies the table at its end.
		t.resize(dst, src, v, &identityLevels)
		augment.RandAugment(dst, t.Bounds(), r, t.Operations, t.Magnitude, table)
	} else {
		t.resize(dst, src, v, &table)
	}
	// The table has applied only the tint's brightness. Recolour changes the contrast and the saturation, and then normalises.
	if tint != augment.PlainTint {
		tint.Recolour(dst[:3*t.pixelCount()], t.Mean, t.Std)
	}
	if t.Erase > 0 && r.Float64() < t.Erase {
		augment.Erase(dst, t.Bounds().X, t.Size, r)
	}
}

// eval is Eval for pixels from any source.
func (t *Transform) eval(dst []float32, src raster.Pixels) {
	table := t.levelsFor(augment.PlainTint)
	t.resize(dst, src, t.centreView(src.W, src.H), &table)
}

// centreView is the part of a w x h image that Eval sees.
func (t *Transform) centreView(w, h int) view {
	v := view{area: image.Rect(0, 0, w, h)}
	if t.Fit != FitSqueeze {
		v.area = trimLongSide(v.area, t.Bounds())
	}
	v.full, v.window = t.centre(v.area.Dx(), v.area.Dy())
	return v
}

// view describes a resize and a crop: area, a part of the source image, is resized to the size full, and window is cut from that.
// The window is Size x Width, unless the result is padded.
type view struct {
	area   image.Rectangle
	full   image.Point
	window image.Rectangle
	place  image.Point // position of the window in the result, before the flip
	flip   bool        // whether the result is flipped horizontally
}

// levels is a lookup table from the 256 values of each channel to the floats that are written to its plane.
type levels [3][256]float32

// levelsFor returns the lookup table that normalises samples for the network. For any tint but PlainTint, the table applies only
// the tint's brightness, and Recolour normalises later.
func (t *Transform) levelsFor(tint augment.Tint) (l levels) {
	for c := range l {
		mean, scale := t.Mean[c], 1/t.Std[c]
		for v := range l[c] {
			level := pixel.Level(v) // v on a scale of 0..1
			if tint == augment.PlainTint {
				level = pixel.Normal(level, mean, scale)
			} else {
				level = tint.Brighten(level)
			}
			l[c][v] = level
		}
	}
	return l
}

// resize writes a view of src to the three planes of dst. table converts the resized values to floats.
func (t *Transform) resize(dst []float32, src raster.Pixels, v view, table *levels) {
	stride, planeSize := t.Bounds().X, t.pixelCount()
	// With FixedCrop, the window may cover only some of the result, or none. The remainder is black padding.
	if t.isPadded(v) {
		table.blacken(dst, planeSize)
	}
	if v.window.Empty() {
		return
	}
	left, width := v.place.X, v.window.Dx()
	if v.flip {
		left = stride - left - width
	}
	resampler := t.startResampler(src, v)
	defer resampler.Release()
	for y := range v.window.Dy() {
		at := (v.place.Y+y)*stride + left
		table.lookUp(dst[at:][:width], dst[planeSize+at:], dst[2*planeSize+at:], resampler.At(y), v.flip)
	}
}

// lookUp writes the levels of a resized row to one row of each plane. line has 4 bytes for each pixel, of which the last is unused.
func (l *levels) lookUp(r, g, b []float32, line []byte, flip bool) {
	g, b = g[:len(r)], b[:len(r)] // Equal lengths spare the loop its bounds checks on the planes.
	at, step := 0, 4
	if flip {
		at, step = len(line)-4, -4
	}
	for x := range r {
		p := binary.LittleEndian.Uint32(line[at : at+4 : at+4])
		r[x], g[x], b[x] = l[0][uint8(p)], l[1][uint8(p>>8)], l[2][uint8(p>>16)]
		at += step
	}
}

// startResampler takes a resampler from the pool, and prepares it for a view. Its method At then computes the rows of the window, from
// the top down, each valid until the next call. The caller must release it.
func (t *Transform) startResampler(src raster.Pixels, v view) *raster.Resampler {
	rs := raster.Resamplers.Get().(*raster.Resampler)
	// For FilterBilinear and "", the map gives nil, which selects the default bilinear filter.
	rs.Start(raster.Filters[t.Filter], src, v.area, v.full, v.window)
	return rs
}

// randomCrop draws the part of a w x h image to keep. It tries ten times to draw a share of the area and an aspect ratio that fit
// the image, and then falls back to the largest centred crop of an allowed ratio.
func (t *Transform) randomCrop(w, h int, r *random.Rand) image.Rectangle {
	area := float64(w) * float64(h)
	logMinRatio, logMaxRatio := math.Log(t.Ratio[0]), math.Log(t.Ratio[1])
	for range 10 {
		cropArea := area * r.Range(t.Scale[0], t.Scale[1])
		ratio := math.Exp(r.Range(logMinRatio, logMaxRatio))
		cropWidth := int(math.RoundToEven(math.Sqrt(cropArea * ratio)))
		cropHeight := int(math.RoundToEven(math.Sqrt(cropArea / ratio)))
		if cropWidth > 0 && cropHeight > 0 && cropWidth <= w && cropHeight <= h {
			y := r.IntN(h - cropHeight + 1)
			x := r.IntN(w - cropWidth + 1)
			return image.Rect(x, y, x+cropWidth, y+cropHeight)
		}
	}
	cropWidth, cropHeight := w, h
	switch ratio := float64(w) / float64(h); {
	case ratio < t.Ratio[0]:
		cropHeight = max(1, int(math.RoundToEven(float64(w)/t.Ratio[0])))
	case ratio > t.Ratio[1]:
		cropWidth = max(1, int(math.RoundToEven(float64(h)*t.Ratio[1])))
	}
	x, y := (w-cropWidth)/2, (h-cropHeight)/2
	return image.Rect(x, y, x+cropWidth, y+cropHeight)
}

// maxAspect is the largest ratio of the long to the short side that Eval keeps of an image, for a square result.
const maxAspect = 8

// trimLongSide cuts the ends, which the centre crop never shows, off an extremely long image: a
// 1 x 1000000 image resized by its short side would otherwise need gigabytes. resultSize is the size of the network's input.
func trimLongSide(r image.Rectangle, resultSize image.Point) image.Rectangle {
	// If the result is n times as wide as high, n times as much of the width is kept, and likewise for the height.
	maxWidth := maxAspect * r.Dy() * max(1, resultSize.X/resultSize.Y)
	maxHeight := maxAspect * r.Dx() * max(1, resultSize.Y/resultSize.X)
	if cut := r.Dx() - maxWidth; cut > 0 {
		r.Min.X += cut / 2
		r.Max.X = r.Min.X + maxWidth
	}
	if cut := r.Dy() - maxHeight; cut > 0 {
		r.Min.Y += cut / 2
		r.Max.Y = r.Min.Y + maxHeight
	}
	return r
}

// centre returns the size of a w x h image after the resize, and the Size x Width window in its middle.
func (t *Transform) centre(w, h int) (full image.Point, window image.Rectangle) {
	size := t.Bounds()
	full = cover(w, h, t.Resized())
	round := math.RoundToEven // rounds the margins around the window
	switch t.Fit {
	case FitSqueeze:
		full = t.Resized()
	case FitCropDown:
		round = math.Trunc
	}
	x := int(round(float64(full.X-size.X) / 2))
	y := int(round(float64(full.Y-size.Y) / 2))
	return full, image.Rect(x, y, x+size.X, y+size.Y)
}

// shorterSide returns the size of a w x h image whose shorter side is brought to side; the longer
// one is rounded down, as torchvision does.
func shorterSide(w, h, side int) image.Point { return cover(w, h, image.Pt(side, side)) }

// cover returns the smallest size in the proportions of a w x h image that covers a rectangle.
func cover(w, h int, target image.Point) image.Point {
	if w*target.Y < h*target.X { // The image is narrower in proportion than the target, so the width decides.
		return image.Pt(target.X, int(float64(target.X)*float64(h)/float64(w)))
	}
	return image.Pt(int(float64(target.Y)*float64(w)/float64(h)), target.Y)
}

// fit returns img with its shorter side resized to side. It returns img itself if side is 0, or if the image is no larger.
// This is the first resize of a Delivery, for packs and files alike. It has nothing to do with Transform.Fit.
func fit(img *image.RGBA, side int) *image.RGBA {
	src := raster.Of(img)
	if side == 0 || min(src.W, src.H) <= side {
		return img
	}
	full := shorterSide(src.W, src.H, side)
	out := image.NewRGBA(image.Rectangle{Max: full})
	rs := raster.Resamplers.Get().(*raster.Resampler)
	defer rs.Release()
	// nil selects the default bilinear filter.
	rs.Start(nil, src, image.Rect(0, 0, src.W, src.H), full, out.Rect)
	for y := range full.Y {
		row := out.Pix[y*out.Stride:][:4*full.X]
		copy(row, rs.At(y))
		// The resampler leaves the fourth byte of each pixel at 0, so the alpha of the copied row is set to opaque.
		for alpha := len(row) - 1; alpha > 0; alpha -= 4 {
			row[alpha] = 255
		}
	}
	return out
}

// identityLevels is the identity table, which leaves samples at 0..255.
var identityLevels = func() (l levels) {
	for c := range l {
		for v := range l[c] {
			l[c][v] = float32(v)
		}
	}
	return l
}()
