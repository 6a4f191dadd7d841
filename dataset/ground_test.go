package dataset

import (
	"bytes"
	"image"
	"image/color"
	"image/draw"
	"image/gif"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/image/tiff"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// stripes returns an image of two rows, whose columns have some colours.
func stripes(colours ...color.Color) *image.NRGBA {
	img := image.NewNRGBA(image.Rect(0, 0, len(colours), 2))
	for x, c := range colours {
		draw.Draw(img, image.Rect(x, 0, x+1, 2), image.NewUniform(c), image.Point{}, draw.Src)
	}
	return img
}

// reds returns the red values of an image's first row.
func reds(img *image.RGBA) (values []uint8) {
	for x := range img.Rect.Dx() {
		values = append(values, img.RGBAAt(x, 0).R)
	}
	return values
}

func TestOnlyBlankImagesGetABlackGround(t *testing.T) {
	none := color.Transparent
	for name, c := range map[string]struct {
		img  *image.NRGBA
		want []uint8
	}{
		"white":           {stripes(color.White, none), []uint8{255, 0}},
		"nearly white":    {stripes(color.Gray{0xf0}, none), []uint8{0xf0, 0}},
		"half white":      {stripes(color.NRGBA{255, 255, 255, 128}, none), []uint8{128, 0}},
		"light grey":      {stripes(color.Gray{0xef}, none), []uint8{0xef, 255}},
		"yellow":          {stripes(color.NRGBA{255, 255, 0, 255}, none), []uint8{255, 255}},
		"white and black": {stripes(color.White, color.Black, none), []uint8{255, 0, 255}},
		"empty":           {stripes(none, none), []uint8{255, 255}},
		"opaque white":    {stripes(color.White, color.White), []uint8{255, 255}},
		"an even veil":    {stripes(color.NRGBA{255, 255, 255, 128}, color.NRGBA{255, 255, 255, 130}), []uint8{255, 255}},
	} {
		require.Equal(t, c.want, reds(Delivery{}.Convert(c.img)), name)
		decoded, err := Delivery{}.DecodeBox(pngBytes(t, c.img), image.Rectangle{})
		require.NoError(t, err)
		require.Equal(t, c.want, reds(decoded), name)
	}
}

func TestABoxHasAGroundOfItsOwn(t *testing.T) {
	sheet := pngBytes(t, stripes(color.White, color.Transparent, color.Black))
	for box, want := range map[image.Rectangle][]uint8{image.Rect(0, 0, 2, 2): {255, 0}, image.Rect(1, 0, 3, 2): {255, 0}, image.Rect(1, 0, 2, 2): {255}} {
		img, err := Delivery{}.DecodeBox(sheet, box)
		require.NoError(t, err)
		require.Equal(t, want, reds(img), box)
	}
}

// logos returns a dataset with a white logo in each format, and under the name of a JPEG file.
func logos(t *testing.T) *Set {
	logo, dir := stripes(color.White, color.Transparent), t.TempDir()
	paletted := image.NewPaletted(logo.Rect, color.Palette{color.White, color.Transparent})
	draw.Draw(paletted, logo.Rect, logo, image.Point{}, draw.Src)
	var asGIF, asTIFF bytes.Buffer
	require.NoError(t, gif.Encode(&asGIF, paletted, nil))
	require.NoError(t, tiff.Encode(&asTIFF, logo, nil))
	for name, file := range map[string][]byte{
		"a/1.png": pngBytes(t, logo), "a/2.png": pngBytes(t, paletted), "a/3.jpg": pngBytes(t, logo), "b/1.gif": asGIF.Bytes(), "b/2.tif": asTIFF.Bytes(),
	} {
		write(t, dir, name, string(file))
	}
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	return set
}

func TestDecodersAndPacksAgreeOnTheGround(t *testing.T) {
	files := logos(t)
	raw, _ := packOf(t, files, Delivery{})
	sets := []*Set{files, raw}
	if turbo, err := files.With(Delivery{Decoder: DecoderTurbo}); err == nil {
		sets = append(sets, turbo)
	}
	for _, set := range sets {
		for _, row := range set.rows() {
			img, err := row.split.Decode(row.index)
			require.NoError(t, err)
			require.Equal(t, []uint8{255, 0}, reds(img), row.image().Path)
			require.Equal(t, set != raw, row.split.MayBeOnBlack(row.index), row.image().Path)
		}
		require.Equal(t, set != raw, set.MayHaveImagesOnBlack())
	}
	require.False(t, photos(t).MayHaveImagesOnBlack())
}

func TestAnEarlierRawPackSharesNoFeaturesAndNamesBlankImages(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "a/white.png", string(pngBytes(t, stripes(color.White))))
	write(t, dir, "b/black.png", string(pngBytes(t, stripes(color.Black))))
	files, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	sum := func(set *Set) string {
		text, err := set.Train.Sum(0)
		require.NoError(t, err)
		return text
	}
	today, folder := packOf(t, files, Delivery{})
	require.Equal(t, sum(files), sum(today))
	require.NotContains(t, today.LeftOut(), "blank")

	about := filepath.Join(folder, packfile.AboutFile)
	text, err := os.ReadFile(about)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(about, bytes.Replace(text, []byte(`"BlackGrounds":true,`), nil, 1), 0o666))
	earlier, err := OpenPack(folder)
	require.NoError(t, err)
	defer earlier.Close()
	require.NotEqual(t, sum(files), sum(earlier))
	stamp, err := earlier.Train.Stamp(0)
	require.NoError(t, err)
	require.Equal(t, sum(files), stamp, "the parts of an index of this pack could not be continued")
	require.Contains(t, earlier.LeftOut(), "1 blank image (a/white.png)")
}
