package dataset

import (
	"image"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// ramp has its column in red and its row in green.
func ramp(w, h int) *image.RGBA {
	img := image.NewRGBA(image.Rect(0, 0, w, h))
	for i := range w * h {
		copy(img.Pix[4*i:], []byte{byte(i % w), byte(i / w), 0, 255})
	}
	return img
}

func TestEvalOfANonSquareInput(t *testing.T) {
	for _, c := range []struct {
		fit            string
		resize, w, h   int
		left, top      int // corner of the crop
		resized, shown image.Point
	}{
		{FitSqueeze, 0, 16, 32, 0, 0, image.Pt(16, 32), image.Pt(16, 32)},
		{FitCrop, 0, 40, 32, 12, 0, image.Pt(16, 32), image.Pt(16, 32)},
		{FitCrop, 0, 16, 50, 0, 9, image.Pt(16, 32), image.Pt(16, 32)},
		{FitCrop, 40, 20, 40, 2, 4, image.Pt(20, 40), image.Pt(16, 32)},
	} {
		tr := Transform{Size: 32, Width: 16, Resize: c.resize, Fit: c.fit, Std: [3]float32{1, 1, 1}}
		require.Equal(t, [2]image.Point{c.resized, c.shown}, [2]image.Point{tr.Resized(), tr.Bounds()})
		dst := make([]float32, 3*32*16)
		tr.Eval(dst, ramp(c.w, c.h))
		for i := range 32 * 16 {
			require.InDelta(t, c.left+i%16, 255*dst[i], 1e-3, "%+v", c)
			require.InDelta(t, c.top+i/16, 255*dst[32*16+i], 1e-3, "%+v", c)
		}
	}
}

func TestTrainOfANonSquareInput(t *testing.T) {
	img := ramp(50, 70)
	for seed := range uint64(40) {
		tr := Transform{Size: 32, Width: 16, Scale: [2]float64{0.5, 1}, Ratio: [2]float64{0.4, 0.6}, Flip: 0.5, Std: [3]float32{1, 1, 1}}
		if seed%2 == 1 {
			tr.Size, tr.Width = 16, 32
		}
		floats, written := make([]float32, 3*32*16), make([]float32, 3*32*16)
		tr.Train(floats, img, random.Of(seed, random.Test))
		x := engine.Input{Pixels: make([]byte, len(floats)), Deviation: tr.Std}
		x.Mirrored = []bool{tr.trainBytes(x.Pixels, raster.Of(img), random.Of(seed, random.Test))}
		x.Write(written, tr.Width)
		require.Equal(t, floats, written, "bytes give the same bits")

		tr.Color, tr.Erase, tr.Operations, tr.Magnitude = 0.3, 1, 3, 20
		tr.Train(written, img, random.Of(seed, random.Test))
		require.NotEqual(t, floats, written)
	}
}
