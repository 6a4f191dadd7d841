package dataset

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"image"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
)

// Every filter gives the same bits as Pillow 12.3 (bench/peers/pillow_golden.py), and a window the same bits as the whole image.
func TestFiltersHaveTheBitsOfPillow(t *testing.T) {
	raw, err := os.ReadFile("testdata/pillow.json")
	require.NoError(t, err)
	var recorded []struct {
		Filter string
		Size   [4]int
		SHA256 string
	}
	require.NoError(t, json.Unmarshal(raw, &recorded))
	require.Len(t, recorded, 21)
	var p raster.Resampler
	for _, r := range recorded {
		img, full := formula(r.Size[0], r.Size[1]), image.Pt(r.Size[2], r.Size[3])
		resize := func(window image.Rectangle) (rgb []byte) {
			p.Start(raster.Filters[r.Filter], raster.Of(img), img.Rect, full, window)
			for y := range window.Dy() {
				for v := range slices.Chunk(p.At(y), 4) {
					rgb = append(rgb, v[:3]...)
				}
			}
			return rgb
		}
		whole := resize(image.Rectangle{Max: full})
		sum := sha256.Sum256(whole)
		assert.Equal(t, r.SHA256, hex.EncodeToString(sum[:]), "%s %v", r.Filter, r.Size)
		row := resize(image.Rect(0, full.Y/2, full.X, full.Y/2+1))
		assert.Equal(t, whole[3*full.X*(full.Y/2):][:3*full.X], row, "%s %v", r.Filter, r.Size)
	}
}

// Margins of 5 and 7 pixels: torchvision rounds halves to even, transformers round down.
func TestFitsOfOtherPackages(t *testing.T) {
	for _, c := range []struct {
		fit    string
		w, h   int
		full   image.Point
		corner image.Point
	}{
		{FitCrop, 17, 10, image.Pt(17, 10), image.Pt(4, 0)},
		{FitCropDown, 17, 10, image.Pt(17, 10), image.Pt(3, 0)},
		{FitCropDown, 15, 10, image.Pt(15, 10), image.Pt(2, 0)},
		{FitSqueeze, 170, 10, image.Pt(10, 10), image.Pt(0, 0)},
	} {
		tr := Transform{Size: 10, Resize: 10, Fit: c.fit}
		full, window := tr.centre(c.w, c.h)
		assert.Equal(t, c.full, full, c)
		assert.Equal(t, c.corner, window.Min, c)
	}
}
