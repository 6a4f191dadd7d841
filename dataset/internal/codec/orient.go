package codec

import (
	"bytes"
	"image"
	"slices"

	"github.com/bep/imagemeta"
)

// Orientation returns the EXIF orientation of a file, 1 (upright) to 8. It returns 1 for damaged data and for formats without EXIF.
func Orientation(data []byte) int {
	f := Sniff(data) // The field exif of a format is its name in the module imagemeta, or 0 if it has no EXIF.
	if f == nil || f.exif == 0 {
		return 1
	}
	if f.exif == imagemeta.WebP {
		// Some programs begin the chunk as in a JPEG file, which the module does not expect.
		exif := bytes.TrimPrefix(webpChunk(data, "EXIF"), []byte("Exif\x00\x00"))
		return exifOrientation(exif, imagemeta.TIFF)
	}
	return exifOrientation(data, f.exif)
}

// exifOrientation reads the tag Orientation, and returns 1 if it is missing or invalid.
func exifOrientation(data []byte, format imagemeta.ImageFormat) int {
	if v := exifNumbers(data, format, "Orientation")["Orientation"]; v >= 1 && v <= 8 {
		return v
	}
	return 1
}

// exifNumbers returns the values of some integer tags of the first image of a file. Damaged tags are missing from the result.
func exifNumbers(data []byte, format imagemeta.ImageFormat, names ...string) map[string]int {
	found := map[string]int{}
	_, _ = imagemeta.Decode(imagemeta.Options{
		R: bytes.NewReader(data), ImageFormat: format, Sources: imagemeta.EXIF,
		ShouldHandleTag: func(tag imagemeta.TagInfo) bool { return tag.Namespace == "IFD0" && slices.Contains(names, tag.Tag) },
		HandleTag: func(tag imagemeta.TagInfo) error {
			if v, ok := tag.Value.(uint16); ok {
				found[tag.Tag] = int(v)
			}
			if len(names) == 1 { // The only tag that is wanted has been seen.
				return imagemeta.ErrStopWalking
			}
			return nil
		},
	})
	return found
}

// walk is the path through the stored pixels in the order in which an orientation displays them. It starts at a corner, and steps by
// column for each pixel of a row, and by row for each row.
type walk struct {
	right, bottom bool // the starting corner
	column, row   image.Point
}

// transposes reports whether a displayed row runs along a stored column, so that width and height change places.
func (w walk) transposes() bool { return w.column.X == 0 }

// walks has the walk of each of the orientations 1 to 8.
var walks = [...]walk{
	{false, false, image.Pt(1, 0), image.Pt(0, 1)}, // 1: unchanged
	{true, false, image.Pt(-1, 0), image.Pt(0, 1)}, // 2: flipped left to right
	{true, true, image.Pt(-1, 0), image.Pt(0, -1)}, // 3: rotated by 180 degrees
	{false, true, image.Pt(1, 0), image.Pt(0, -1)}, // 4: flipped top to bottom
	{false, false, image.Pt(0, 1), image.Pt(1, 0)}, // 5: transposed
	{false, true, image.Pt(0, -1), image.Pt(1, 0)}, // 6: rotated clockwise
	{true, true, image.Pt(0, -1), image.Pt(-1, 0)}, // 7: transposed about the other diagonal
	{true, false, image.Pt(0, 1), image.Pt(-1, 0)}, // 8: rotated anticlockwise
}

// Upright returns img rotated or flipped as its EXIF orientation says. For orientation 1, it returns img itself.
func Upright(img *image.RGBA, orientation int) *image.RGBA {
	if orientation == 1 {
		return img
	}
	w := walks[orientation-1]
	size, start := img.Rect.Size(), img.Rect.Min
	if w.right {
		start.X = img.Rect.Max.X - 1
	}
	if w.bottom {
		start.Y = img.Rect.Max.Y - 1
	}
	if w.transposes() {
		size.X, size.Y = size.Y, size.X
	}
	out := image.NewRGBA(image.Rectangle{Max: size})
	step := 4*w.column.X + img.Stride*w.column.Y // bytes from one stored pixel of the walk to the next; a pixel has 4
	for y := range size.Y {
		from := img.PixOffset(start.X+y*w.row.X, start.Y+y*w.row.Y)
		for to := out.Pix[y*out.Stride:][:4*size.X]; len(to) > 0; to = to[4:] {
			copy(to[:4], img.Pix[from:][:4])
			from += step
		}
	}
	return out
}

// UprightPart returns where Upright moves a rectangle at the top left of an image. part and whole are the sizes of the rectangle
// and of the image.
func UprightPart(part, whole image.Point, orientation int) image.Rectangle {
	w := walks[orientation-1]
	var start image.Point
	if w.right {
		start.X = whole.X - part.X
	}
	if w.bottom {
		start.Y = whole.Y - part.Y
	}
	end := start.Add(part)
	if w.transposes() {
		return image.Rect(start.Y, start.X, end.Y, end.X)
	}
	return image.Rectangle{Min: start, Max: end}
}
