package dataset

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/color"
	"image/gif"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

// webpPixel is a lossless WebP of one pixel; there is no encoder.
const webpPixel = "UklGRhoAAABXRUJQVlA4TA0AAAAvAAAAEAcQERGIiP4HAA=="

// filesOf is one image in every format that is read, by its extension.
func filesOf(t testing.TB, img image.Image) map[string][]byte {
	t.Helper()
	var b, m, g bytes.Buffer
	require.NoError(t, bmp.Encode(&b, img))
	require.NoError(t, tiff.Encode(&m, img, &tiff.Options{Compression: tiff.Deflate, Predictor: true}))
	frame := image.NewPaletted(img.Bounds(), color.Palette{color.White, img.At(0, 0)})
	for i := range frame.Pix {
		frame.Pix[i] = 1
	}
	require.NoError(t, gif.EncodeAll(&g, &gif.GIF{Image: []*image.Paletted{frame, image.NewPaletted(img.Bounds(), frame.Palette)}, Delay: []int{1, 1}}))
	pixel, err := base64.StdEncoding.DecodeString(webpPixel)
	require.NoError(t, err)
	return map[string][]byte{".jpg": jpegBytes(t, img), ".png": pngBytes(t, img), ".gif": g.Bytes(), ".bmp": b.Bytes(), ".TIFF": m.Bytes(), ".webp": pixel}
}

func TestEveryFormatIsRead(t *testing.T) {
	img := image.NewRGBA(image.Rect(0, 0, 6, 4))
	for i := range img.Pix {
		img.Pix[i] = []uint8{200, 100, 40, 255}[i%4]
	}
	dir := t.TempDir()
	for extension, data := range filesOf(t, img) {
		got, err := codec.Decode(data)
		require.NoError(t, err, extension)
		if extension != ".webp" {
			require.Equal(t, img.Rect, got.Rect, extension)
			require.InDeltaSlice(t, img.Pix[:4], got.Pix[:4], 3, extension)
		}
		write(t, dir, "a b/Größe"+extension, string(data))
		write(t, dir, "ü/without an extension "+extension[1:], string(data))
	}
	write(t, dir, "a b/BMW prices.txt", "BMW 1")
	write(t, dir, "a b/IMG_1.HEIC", "")
	write(t, dir, "ü/2", "\x00\x00\x00\x1cftypavif")
	write(t, dir, "only raw/3.nef", "II*\x00")
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Len(t, set.Train.Images, 6)
	require.Len(t, set.Test.Images, 6)
	require.Equal(t, []string{"a b/IMG_1.HEIC", "only raw/3.nef", "ü/2"}, set.Unread)
	r, err := Verify(t.Context(), set, "")
	require.NoError(t, err)
	require.True(t, r.OK, r)
	info, err := Describe(t.Context(), set)
	require.NoError(t, err)
	require.Equal(t, 6, info.Train.Sampled)
	for _, text := range []string{r.String(), info.String()} {
		require.Contains(t, text, "3 images are left out, since their format is not supported; convert them to JPEG or PNG:\n    a b/IMG_1.HEIC\n")
	}
}
