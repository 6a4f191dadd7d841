package dataset

import (
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// This file splits Transform.Train into two stages, so that images can be queued as bytes. Cache.TrainBytes crops and resizes to 8 bits, as
// Train does internally. engine.Input then flips and normalises. Together they give the same bits as Train.

// TakesBytes reports whether Train can be split into the two stages. It cannot with colour jitter, which needs more than 8 bits, nor
// with RandAugment or erasing, which work on the flipped image.
func (t *Transform) TakesBytes() bool { return t.Color <= 0 && t.Operations == 0 && t.Erase <= 0 }

// trainBytes is the first stage of train. It draws the same random numbers in the same order, and returns whether the second
// stage must flip the image.
func (t *Transform) trainBytes(dst []byte, src raster.Pixels, r *random.Rand) (mirrored bool) {
	v := t.trainingView(src.W, src.H, r)
	mirrored = r.Float64() < t.Flip
	t.resizeBytes(dst, src, v)
	return mirrored
}

// EvalBytes is Eval that leaves normalising to engine.Input. dst has 3*Size*Width bytes: R, G, B of each pixel, row by row.
func (s *Split) EvalBytes(dst []byte, i int, t *Transform) error {
	return s.view(i, func(p raster.Pixels) { t.resizeBytes(dst, p, t.centreView(p.W, p.H)) })
}

// resizeBytes writes a view of src to dst, without mirroring it. v.window is the part of the resized image that is kept, and v.place
// is its position in dst. What it leaves of dst is black.
func (t *Transform) resizeBytes(dst []byte, src raster.Pixels, v view) {
	if t.isPadded(v) {
		clear(dst[:3*t.pixelCount()])
	}
	if v.window.Empty() {
		return
	}
	resampler := t.startResampler(src, v)
	defer resampler.Release()
	for y := range v.window.Dy() {
		at := (v.place.Y+y)*t.Bounds().X + v.place.X
		row := dst[3*at:][:3*v.window.Dx()]
		// The resampler's line has four bytes for each pixel, of which row takes R, G and B.
		for line := resampler.At(y); len(line) >= 4 && len(row) >= 3; line, row = line[4:], row[3:] {
			row[0], row[1], row[2] = line[0], line[1], line[2]
		}
	}
}
