package dataset

import (
	"bytes"
	"image"
	"image/jpeg"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Workers have seen different images, so a crop must not depend on whether its file was decoded before.
func TestCropsOfUncachedImagesEqualThoseOfWholeImages(t *testing.T) {
	if !HasTurbo() {
		t.Skip("libjpeg-turbo is not installed")
	}
	var b bytes.Buffer
	require.NoError(t, jpeg.Encode(&b, formula(70, 90), nil))
	file, end, dir := b.Bytes(), b.Len()-2, filepath.Join(t.TempDir(), "a")
	const upsideDown = "\xff\xe1\x00\x22Exif\x00\x00MM\x00\x2a\x00\x00\x00\x08\x00\x01\x01\x12\x00\x03\x00\x00\x00\x01\x00\x03\x00\x00\x00\x00\x00\x00"
	require.NoError(t, os.Mkdir(dir, 0o755))
	for name, data := range map[string][]byte{
		"box.jpg": file, "plain.jpg": file, "turned.jpg": slices.Concat(file[:2], []byte(upsideDown), file[2:]),
		"damaged.jpg": slices.Concat(file[:end], make([]byte, 40), file[end:]), // which is left to Go's decoder
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	set, err := OpenImages(filepath.Dir(dir), LayoutAuto)
	require.NoError(t, err)
	tr := defaultTransform()
	tr.Size, tr.Scale = 12, [2]float64{0.08, 1}
	for _, store := range []int{0, 30} {
		files, err := set.With(Delivery{Decoder: DecoderTurbo, ExifRotation: RotationOn, Store: store})
		require.NoError(t, err)
		s := files.Pool()
		s.Images[0].Box = image.Rect(5, 50, 60, 90)
		cache, want, got := s.Cache(0), make([]float32, 3*tr.pixelCount()), make([]float32, 3*tr.pixelCount())
		for n := range uint64(80) {
			img, err := s.Decode(int(n % 4))
			require.NoError(t, err)
			tr.Train(want, img, random.Of(n, random.Test))
			scratches.Get() // drops the pixels of the image before, which are the same
			require.NoError(t, cache.Train(got, int(n%4), &tr, random.Of(n, random.Test)))
			require.Equal(t, want, got, s.File(int(n%4)))
		}
	}
}
