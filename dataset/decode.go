package dataset

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/draw"
	"image/jpeg"
	"image/png"
	"io"
	"io/fs"
	"sync"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// What one image may cost.
const (
	maxBytes  = 512 << 20   // size of the file
	maxPixels = 250_000_000 // width x height, more than the 200 megapixels of phones: up to 12 bytes each while it is decoded
	large     = 50_000_000  // images of more pixels are decoded one at a time
)

// largeOnes is held while an image of many pixels is decoded, so that a few of them do not fill the memory.
var largeOnes sync.Mutex

// reserve waits until an image of this size may be decoded, and returns what to call then.
func reserve(pixels int64) (done func()) {
	if pixels <= large {
		return func() {}
	}
	largeOnes.Lock()
	return largeOnes.Unlock
}

// tooLarge is the size of a file that has more than maxBytes.
type tooLarge int64

func (n tooLarge) Error() string {
	return fmt.Sprintf("it has %d bytes, more than the limit of %d", int64(n), maxBytes)
}

// FileError says which file keeps an image from being used, and why.
type FileError struct {
	File   string
	Broken bool // it was read whole, but is no image: reading it again, or elsewhere, would not help
	Err    error
}

func (e *FileError) Error() string {
	doing := "read"
	if e.Broken {
		doing = "decode"
	}
	why := e.Err
	if p, ok := why.(*fs.PathError); ok {
		why = p.Err // without the file's name again
	}
	return fmt.Sprintf("dataset: %s %s: %v", doing, e.File, why)
}

func (e *FileError) Unwrap() error { return e.Err }

// Decode reads and decodes image i and delivers it as Set.With says. See decodeBytes for what it
// returns; errors name the file.
func (s *Split) Decode(i int) (img *image.RGBA, err error) {
	if s.pack != nil {
		err = s.pack.view(i, func(p pixels) { img = p.rgba() })
		return img, err
	}
	img, _, err = s.decodeFile(i)
	if broken := brokenFile(err); broken != nil && s.standIn != nil {
		return s.replace(i, broken)
	}
	return img, err
}

// view calls use with image i as Decode returns it, which is valid until use returns.
func (s *Split) view(i int, use func(pixels)) error {
	if s.pack != nil {
		return s.pack.view(i, use)
	}
	img, err := s.Decode(i)
	if err == nil {
		use(pixelsOf(img))
	}
	return err
}

// Eval writes t.Eval of image i to dst.
func (s *Split) Eval(dst []float32, i int, t *Transform) error {
	return s.view(i, func(p pixels) { t.eval(dst, p) })
}

// decodeFile returns image i as it is delivered, and the bytes of its file.
func (s *Split) decodeFile(i int) (*image.RGBA, []byte, error) {
	if i < 0 || i >= len(s.Images) {
		return nil, nil, fmt.Errorf("dataset: decode image %d: the split has images 0 to %d", i, len(s.Images)-1)
	}
	file := s.File(i)
	data, err := readFile(file)
	if err == nil {
		err = s.files.check(i, data)
	}
	if err != nil {
		return nil, nil, &FileError{File: file, Broken: errors.As(err, new(tooLarge)), Err: err}
	}
	img, err := s.decoder.decodeBox(data, s.Images[i].Box)
	if err != nil {
		if changed := s.files.compare(i, data); changed != nil { // it may be whole elsewhere
			return nil, nil, &FileError{File: file, Err: changed}
		}
		return nil, nil, &FileError{File: file, Broken: true, Err: err}
	}
	return img, data, nil
}

// decoder makes pixels of the bytes of a file.
type decoder struct {
	delivery Delivery // with its defaults
	turbo    *turbo   // decodes JPEG files; nil: Go does
}

func (d *decoder) decode(data []byte) (*image.RGBA, error) {
	decode := decodeBytes
	if d.turbo != nil {
		decode = d.turbo.decode
	}
	img, err := decode(data)
	if err != nil {
		return nil, err
	}
	img = fit(img, d.delivery.Store)
	if d.delivery.ExifRotation == RotationOn {
		img = upright(img, orientation(data)) // last, for the fewest pixels
	}
	return img, nil
}

// decodeBox is decode of a part of an image; of all of it if the box is empty.
func (d decoder) decodeBox(data []byte, box image.Rectangle) (*image.RGBA, error) {
	if box.Empty() {
		return d.decode(data)
	}
	side := d.delivery.Store
	d.delivery.Store = 0
	img, err := d.decode(data)
	if err != nil {
		return nil, err
	}
	if !box.Overlaps(img.Rect) {
		return nil, fmt.Errorf("its bounding box %v lies outside its %dx%d pixels", box, img.Rect.Dx(), img.Rect.Dy())
	}
	return fit(toRGBA(img.SubImage(box)), side), nil
}

// readFile reads a regular file of at most maxBytes.
func readFile(file string) ([]byte, error) {
	f, size, err := disk.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > maxBytes {
		return nil, tooLarge(size)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, err // also if it is shorter by now: another worker may read it whole
	}
	return data, nil
}

// decodeBytes decodes a JPEG, PNG, WebP or GIF (the first frame), BMP, TIFF, PGM or PPM, told apart by content: gray,
// paletted, CMYK, 16-bit and interlaced kinds too, transparency laid over white. EXIF orientation is not
// applied here. The result is opaque, with bounds from (0, 0) and no padding between rows.
// Width and height are checked against maxPixels before any pixel memory is allocated.
func decodeBytes(data []byte) (*image.RGBA, error) {
	f, err := readable(data)
	if err != nil {
		return nil, err
	}
	size, err := f.size(bytes.NewReader(data))
	if err != nil {
		return nil, advise(f, err)
	}
	if int64(size.X)*int64(size.Y) > maxPixels {
		return nil, fmt.Errorf("it is %dx%d, more than the limit of %d pixels", size.X, size.Y, maxPixels)
	}
	defer reserve(int64(size.X) * int64(size.Y))()
	img, err := f.decode(bytes.NewReader(data))
	if err != nil {
		return nil, advise(f, err)
	}
	return toRGBA(img), nil
}

// advise says what to do with a file of a rare kind of its format.
func advise(f *format, err error) error {
	if errors.As(err, new(tiff.UnsupportedError)) || errors.As(err, new(jpeg.UnsupportedError)) || errors.As(err, new(png.UnsupportedError)) || errors.Is(err, bmp.ErrUnsupported) {
		return fmt.Errorf("it is a %s file of an unsupported kind (%w); convert it to PNG", f.name, err)
	}
	return err
}

// size reads width and height from the header.
func (f *format) size(r io.Reader) (image.Point, error) {
	c, err := f.config(r)
	if err != nil {
		return image.Point{}, err
	}
	if c.Width <= 0 || c.Height <= 0 {
		return image.Point{}, fmt.Errorf("it is %dx%d, without pixels", c.Width, c.Height)
	}
	return image.Pt(c.Width, c.Height), nil
}

// toRGBA copies img over white, unless it is such an image already.
func toRGBA(img image.Image) *image.RGBA {
	b := img.Bounds()
	dst := image.NewRGBA(image.Rect(0, 0, b.Dx(), b.Dy()))
	if o, ok := img.(interface{ Opaque() bool }); ok && o.Opaque() {
		draw.Draw(dst, dst.Rect, img, b.Min, draw.Src)
		return dst
	}
	draw.Draw(dst, dst.Rect, image.White, image.Point{}, draw.Src)
	draw.Draw(dst, dst.Rect, img, b.Min, draw.Over)
	return dst
}
