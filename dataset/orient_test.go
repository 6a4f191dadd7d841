package dataset

import (
	"image"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

// withOrientation is a JPEG whose EXIF data hold nothing but an orientation.
func withOrientation(jpeg []byte, orientation byte) []byte {
	exif := "\xff\xe1\x00\x22Exif\x00\x00II*\x00\x08\x00\x00\x00\x01\x00\x12\x01\x03\x00\x01\x00\x00\x00" +
		string(orientation) + "\x00\x00\x00\x00\x00\x00\x00"
	return append([]byte("\xff\xd8"+exif), jpeg[2:]...)
}

// The EXIF standard says of each orientation on which side the first stored row and the first stored column
// are to be seen.
func TestUprightIsAsTheStandardSays(t *testing.T) {
	img := picture(5, 3)
	for i, sides := range [][2]string{
		{"top", "left"}, {"top", "right"}, {"bottom", "right"}, {"bottom", "left"},
		{"left", "top"}, {"right", "top"}, {"right", "bottom"}, {"left", "bottom"},
	} {
		o := i + 1
		require.Equal(t, o, codec.Orientation(withOrientation(jpegBytes(t, img), byte(o))))
		got := codec.Upright(img, o)
		row, column := sides[0], sides[1]
		for y := range 3 {
			for x := range 5 {
				// How far the pixel is from each side of the turned image.
				far := map[string]int{row: y, column: x}
				at := image.Pt(far["left"], far["top"])
				if d, ok := far["right"]; ok {
					at.X = got.Rect.Dx() - 1 - d
				}
				if d, ok := far["bottom"]; ok {
					at.Y = got.Rect.Dy() - 1 - d
				}
				require.Equal(t, img.RGBAAt(x, y), got.RGBAAt(at.X, at.Y), "orientation %d, stored pixel (%d, %d)", o, x, y)
			}
		}
	}
	require.Equal(t, 1, codec.Orientation(jpegBytes(t, img)))
	require.Equal(t, 1, codec.Orientation(withOrientation(jpegBytes(t, img), 9)))
	require.Equal(t, 1, codec.Orientation([]byte("text")))
}

// Folders of one's own are turned, published sets are not, unless a recipe says otherwise; a pack delivers
// what the files would.
func TestExifRotationByLayout(t *testing.T) {
	dir := t.TempDir()
	turned := string(withOrientation(jpegBytes(t, picture(20, 10)), 6))
	for _, name := range []string{"a/1.jpg", "b/2.jpg"} {
		write(t, dir, name, turned)
	}
	set, err := Open(dir, LayoutFolder)
	require.NoError(t, err)
	published := *set
	published.Layout = LayoutSOP
	for _, c := range []struct {
		set      *Set
		rotation string
		want     image.Point
	}{
		{set, RotationAuto, image.Pt(10, 20)}, {set, RotationOff, image.Pt(20, 10)}, {set, "", image.Pt(20, 10)},
		{&published, RotationAuto, image.Pt(20, 10)}, {&published, RotationOn, image.Pt(10, 20)},
	} {
		d := Delivery{ExifRotation: c.rotation, Decoder: DecoderGo}
		files, err := c.set.With(d)
		require.NoError(t, err)
		img, err := files.Train.Decode(0)
		require.NoError(t, err)
		require.Equal(t, c.want, img.Rect.Max, "%s %s", c.set.Layout, c.rotation)
		packed, _ := packOf(t, c.set, d)
		requireSameDelivery(t, files, packed)
		same, err := packed.With(d)
		require.NoError(t, err)
		require.Same(t, packed, same)
	}
	packed, _ := packOf(t, set, Delivery{})
	_, err = packed.With(Delivery{ExifRotation: RotationAuto})
	require.ErrorContains(t, err, "is packed with exif-rotation off, but the recipe says data.exif_rotation: on")
}
