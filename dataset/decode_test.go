package dataset

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

func pngBytes(t testing.TB, img image.Image) []byte {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, png.Encode(&b, img))
	return b.Bytes()
}

func jpegBytes(t testing.TB, img image.Image) []byte {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, jpeg.Encode(&b, img, &jpeg.Options{Quality: 95}))
	return b.Bytes()
}

// pngHeader is a PNG that claims w x h pixels and holds none.
func pngHeader(w, h uint32) []byte {
	b := []byte("\x89PNG\r\n\x1a\n\x00\x00\x00\x0dIHDR")
	b = binary.BigEndian.AppendUint32(b, w)
	b = binary.BigEndian.AppendUint32(b, h)
	b = append(b, 8, 2, 0, 0, 0)
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[12:]))
}

func TestDecodeKinds(t *testing.T) {
	r := image.Rect(3, 5, 7, 8) // bounds that do not start at (0, 0)
	set := func(img interface {
		image.Image
		Set(x, y int, c color.Color)
	}, c color.Color) image.Image {
		for y := r.Min.Y; y < r.Max.Y; y++ {
			for x := r.Min.X; x < r.Max.X; x++ {
				img.Set(x, y, c)
			}
		}
		return img
	}
	orange := color.NRGBA{200, 100, 40, 255}
	for name, c := range map[string]struct {
		img  image.Image
		want color.RGBA
	}{
		"RGB":         {set(image.NewRGBA(r), orange), color.RGBA{200, 100, 40, 255}},
		"gray":        {set(image.NewGray(r), color.Gray{90}), color.RGBA{90, 90, 90, 255}},
		"gray 16-bit": {set(image.NewGray16(r), color.Gray16{0x5a12}), color.RGBA{90, 90, 90, 255}},
		"RGB 16-bit":  {set(image.NewRGBA64(r), color.RGBA64{0xc812, 0x64ff, 0x2800, 0xffff}), color.RGBA{200, 100, 40, 255}},
		"paletted":    {set(image.NewPaletted(r, color.Palette{color.Black, orange}), orange), color.RGBA{200, 100, 40, 255}},
		"half clear":  {set(image.NewNRGBA(r), color.NRGBA{200, 100, 40, 128}), color.RGBA{227, 177, 147, 255}},
		"clear":       {set(image.NewNRGBA(r), color.NRGBA{200, 100, 40, 0}), color.RGBA{255, 255, 255, 255}},
		"clear 16":    {set(image.NewNRGBA64(r), color.NRGBA64{0xc812, 0, 0, 0}), color.RGBA{255, 255, 255, 255}},
	} {
		got, err := codec.Decode(pngBytes(t, c.img))
		require.NoError(t, err, name)
		require.Equal(t, image.Rect(0, 0, 4, 3), got.Rect, name)
		require.Equal(t, 4*4, got.Stride, name)
		for i := 0; i < len(got.Pix); i += 4 {
			require.InDeltaSlice(t, []uint8{c.want.R, c.want.G, c.want.B, 255}, got.Pix[i:i+4], 1, name)
		}
	}
	for name, img := range map[string]image.Image{
		"JPEG":      set(image.NewRGBA(r), color.Gray{90}),
		"gray JPEG": set(image.NewGray(r), color.Gray{90}),
	} {
		got, err := codec.Decode(jpegBytes(t, img))
		require.NoError(t, err, name)
		require.InDeltaSlice(t, []uint8{90, 90, 90, 255}, got.Pix[:4], 2, name)
	}
}

// image/jpeg writes no CMYK, so this checks the step after its decoder.
func TestCMYKBecomesRGB(t *testing.T) {
	img := image.NewCMYK(image.Rect(0, 0, 2, 2))
	for i := range 4 {
		copy(img.Pix[4*i:], []uint8{0, 255, 255, 0}) // red
	}
	require.Equal(t, []uint8{255, 0, 0, 255}, codec.ToRGBA(img).Pix[:4])
}

func TestDecodeRefuses(t *testing.T) {
	small := pngBytes(t, picture(20, 10))
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"a bomb":     {pngHeader(60_000, 60_000), "it is 60000x60000, more than the limit of 250000000 pixels"},
		"overflow":   {pngHeader(0x7fffffff, 0x7fffffff), ""},
		"no pixels":  {pngHeader(0, 10), ""},
		"text":       {[]byte("hello"), "it is none of JPEG, PNG, WebP, GIF, BMP, TIFF, PGM, PPM; convert it"},
		"HEIC":       {[]byte("\x00\x00\x00\x18ftypheic"), "it is HEIC, which is not supported; convert it to JPEG or PNG"},
		"cut GIF":    {[]byte("GIF89a......"), ""},
		"nothing":    {nil, "it is empty"},
		"web page":   {[]byte("<!DOCTYPE html><title>404</title>"), "it is a web page in place of an image"},
		"Git LFS":    {[]byte("version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 5\n"), "fetch the images with `git lfs pull`"},
		"raw WebP":   {codec.WebPChunks([]byte("VP8X\x0a\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00ANMF\x22\x00\x00\x00" + strings.Repeat("\x00", 16) + "VP8 \x0a\x00\x00\x00\x10\x00\x00\x9d\x01\x2a\xff\x3f\xff\x3f")), "its first frame is larger than the image"},
		"cut PNG":    {small[:len(small)/2], ""},
		"cut JPEG":   {jpegBytes(t, picture(20, 10))[:300], ""},
		"empty JPEG": {[]byte("\xff\xd8\xff"), ""},
	} {
		_, err := codec.Decode(c.data)
		require.ErrorContains(t, err, c.want, name)
	}
}

func TestBombCostsNothing(t *testing.T) {
	bomb := pngHeader(60_000, 60_000)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 100 {
		_, err := codec.Decode(bomb)
		require.Error(t, err)
	}
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(100*64<<10))
}

func TestDecodeNamesTheFile(t *testing.T) {
	dir := t.TempDir()
	sopSet(t, dir)
	write(t, dir, "a/1.JPG", string(pngBytes(t, picture(8, 8)))) // a PNG, whatever its name says
	write(t, dir, "a/2.JPG", "text")
	set, err := Open(dir, LayoutSOP)
	require.NoError(t, err)
	img, err := set.Train.Decode(0)
	require.NoError(t, err)
	require.Equal(t, picture(8, 8).Pix, img.Pix)
	_, err = set.Train.Decode(1)
	require.ErrorContains(t, err, "a/2.JPG: it is none of JPEG, ")
	_, err = set.Train.Decode(2)
	require.ErrorContains(t, err, "b/3.JPG")
	require.NoError(t, os.Truncate(set.Train.File(1), maxBytes+1)) // sparse
	_, err = set.Train.Decode(1)
	require.ErrorContains(t, err, "it has 536870913 bytes, more than the limit of 536870912")
	_, err = set.Train.Decode(3)
	require.ErrorContains(t, err, "decode image 3: the split has images 0 to 2")
	write(t, dir, "b/3.JPG/x", "")
	_, err = set.Train.Decode(2)
	require.ErrorContains(t, err, "it is not a plain file")
}

// largeImage reports whether fuzzing leaves data out: large images take time and find nothing more.
func largeImage(data []byte) bool {
	f, err := codec.Readable(data)
	if err != nil {
		return false
	}
	size, err := f.Size(bytes.NewReader(data))
	return err == nil && size.X*size.Y > 1<<14
}

func FuzzDecode(f *testing.F) {
	f.Add(pngBytes(f, picture(9, 7)))
	f.Add(jpegBytes(f, picture(9, 7)))
	f.Add(withOrientation(jpegBytes(f, picture(9, 7)), 6))
	f.Add(pngHeader(1<<20, 1<<20))
	f.Add([]byte("\xff\xd8\xff\xe0"))
	gray := image.NewGray(image.Rect(0, 0, 5, 5))
	f.Add(jpegBytes(f, gray))
	f.Add(pngBytes(f, image.NewNRGBA64(image.Rect(0, 0, 3, 3))))
	f.Add(pngBytes(f, image.NewPaletted(image.Rect(0, 0, 3, 3), color.Palette{color.Black, color.Transparent})))
	for _, data := range filesOf(f, picture(9, 7)) {
		f.Add(data)
	}
	for _, s := range webpSamples {
		data, err := base64.StdEncoding.DecodeString(s.file)
		require.NoError(f, err)
		f.Add(data)
	}
	f.Add([]byte("P2\n#\n1 2 3 0 3"))
	f.Add([]byte("P6 1 1 65535 123456"))
	t := defaultTransform()
	t.Size, t.Resize = 4, 5
	dst := make([]float32, 3*16)
	f.Fuzz(func(tt *testing.T, data []byte) {
		if largeImage(data) {
			return
		}
		img, err := codec.Decode(data)
		if err != nil {
			return
		}
		t.Eval(dst, codec.Upright(img, codec.Orientation(data))) // any shape of image can be used
	})
}
