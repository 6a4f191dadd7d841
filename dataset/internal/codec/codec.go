// Package codec recognises image files and decodes them to opaque RGBA, within fixed limits of memory.
package codec

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"image/png"
	"io"
	"sync"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"
)

// The limits on the memory that decoding one image may take.
const (
	// maxPixels limits width x height, and is above the 200 megapixels of phones. Decoding takes up to 12 bytes for each pixel.
	maxPixels = 250_000_000
	Large     = 50_000_000 // images of more pixels are decoded one at a time
)

// largeDecodeMu is held while an image of more than Large pixels is decoded, so that a few such images do not fill the memory.
var largeDecodeMu sync.Mutex

// reserve waits until an image of this many pixels may be decoded. The caller calls done when it has finished.
func reserve(pixels int64) (done func()) {
	if pixels <= Large {
		return func() {}
	}
	largeDecodeMu.Lock()
	return largeDecodeMu.Unlock
}

// Decode decodes a JPEG, PNG, WebP or GIF (the first frame), BMP, TIFF, PGM or PPM, told apart by content. It also reads gray,
// paletted, CMYK, 16-bit and interlaced files, and lays transparency over a background (ground.go). EXIF orientation is not
// applied here. The result is opaque, with bounds from (0, 0) and no padding between rows.
// Width and height are checked against maxPixels before any pixel memory is allocated.
func Decode(data []byte) (*image.RGBA, error) {
	img, _, err := DecodePart(data, nil)
	return img, err
}

// DecodePart is Decode followed by the crop function part, which may be nil, and may be called twice. The cropped pixels decide
// whether the background is white or black, and onBlack reports the choice.
func DecodePart(data []byte, part func(*image.RGBA) *image.RGBA) (flat *image.RGBA, onBlack bool, err error) {
	f, err := Readable(data)
	if err != nil {
		return nil, false, err
	}
	size, err := f.Size(bytes.NewReader(data))
	if err != nil {
		return nil, false, advise(f, err)
	}
	if int64(size.X)*int64(size.Y) > maxPixels {
		return nil, false, fmt.Errorf("it is %dx%d, more than the limit of %d pixels", size.X, size.Y, maxPixels)
	}
	defer reserve(int64(size.X) * int64(size.Y))()
	img, err := f.Decode(bytes.NewReader(data))
	if err != nil {
		return nil, false, advise(f, err)
	}
	flat, onBlack = flatten(img, part)
	return flat, onBlack, nil
}

// advise adds a remedy to the error for an unsupported variant of a format.
func advise(f *format, err error) error {
	if errors.As(err, new(tiff.UnsupportedError)) || errors.As(err, new(jpeg.UnsupportedError)) || errors.As(err, new(png.UnsupportedError)) || errors.Is(err, bmp.ErrUnsupported) {
		return fmt.Errorf("it is a %s file of an unsupported kind (%w); convert it to PNG", f.Name, err)
	}
	return err
}

// Size reads width and height from the header.
func (f *format) Size(r io.Reader) (image.Point, error) {
	c, err := f.Config(r)
	if err != nil {
		return image.Point{}, err
	}
	if c.Width <= 0 || c.Height <= 0 {
		return image.Point{}, fmt.Errorf("it is %dx%d, without pixels", c.Width, c.Height)
	}
	return image.Pt(c.Width, c.Height), nil
}
