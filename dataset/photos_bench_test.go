package dataset

import (
	"encoding/json"
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/numeric/random"
)

var (
	photoFolder  = flag.String("photos", "", "folder of JPEG files for BenchmarkPhotos")
	photoSamples = flag.String("photo-samples", "", "file to which BenchmarkPhotos writes some crops, for comparison")
)

// BenchmarkPhotos loads JPEG files with the augmentation of the SOP recipes: as a new run does, with Pillow's pixels, and with
// Go's decoder. bench/peers/loader.py runs it.
func BenchmarkPhotos(b *testing.B) {
	if *photoFolder == "" {
		b.Skip("it needs -photos FOLDER")
	}
	set, err := OpenImages(*photoFolder, LayoutAuto)
	require.NoError(b, err)
	for _, c := range []struct{ name, decoder, filter string }{
		{"default", DecoderTurbo, FilterBilinear}, {"exact", DecoderTurbo, FilterExact}, {"go", DecoderGo, FilterBilinear},
	} {
		t := &Transform{
			Size: 224, Scale: [2]float64{0.08, 1}, Ratio: [2]float64{0.75, 4.0 / 3}, Flip: 0.5, Filter: c.filter,
			Mean: [3]float32{0.485, 0.456, 0.406}, Std: [3]float32{0.229, 0.224, 0.225},
		}
		rotation := RotationAuto
		if c.filter == FilterExact { // torchvision ignores EXIF data
			rotation = RotationOff
		}
		files, err := set.With(Delivery{Decoder: c.decoder, ExifRotation: rotation})
		require.NoError(b, err)
		b.Run(c.name, func(b *testing.B) { benchmarkLoad(b, files.Pool(), t) })
		if c.filter == FilterExact && *photoSamples != "" {
			writeSamples(b, files.Pool(), t)
		}
	}
}

// writeSamples writes 200 training images as JSON, each with its file, crop and flip.
func writeSamples(b *testing.B, s *Split, t *Transform) {
	var all []map[string]any
	cache := s.Cache(0)
	for n := range 200 {
		i, r := n/2*len(s.Images)/100, random.Of(uint64(n), random.Test)
		img, err := s.Decode(i)
		require.NoError(b, err)
		crop, dst := t.randomCrop(img.Rect.Dx(), img.Rect.Dy(), r), make([]float32, 3*t.pixelCount())
		require.NoError(b, cache.Train(dst, i, t, random.Of(uint64(n), random.Test)))
		all = append(all, map[string]any{
			"file": s.File(i), "crop": []int{crop.Min.Y, crop.Min.X, crop.Dy(), crop.Dx()}, "flip": r.Float64() < t.Flip, "values": dtype.Bytes(dst),
		})
	}
	text, err := json.Marshal(all)
	require.NoError(b, err)
	require.NoError(b, os.WriteFile(*photoSamples, text, 0o644))
}
