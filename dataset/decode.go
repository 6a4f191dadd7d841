package dataset

import (
	"cmp"
	"fmt"
	"image"
	"io/fs"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// maxBytes is the largest size of an image file.
const maxBytes = 512 << 20

// FileError says which file keeps an image from being used, and why.
type FileError struct {
	File string
	// Broken says that the file was read whole, but is not a valid image. A retry, here or on another machine, would not help.
	Broken bool
	Err    error
}

func (e *FileError) Error() string {
	doing := "read"
	if e.Broken {
		doing = "decode"
	}
	why := e.Err
	if p, ok := why.(*fs.PathError); ok {
		why = p.Err // The message names the file already.
	}
	return fmt.Sprintf("dataset: %s %s: %v", doing, e.File, why)
}

func (e *FileError) Unwrap() error { return e.Err }

// Decode reads and decodes image i to opaque RGBA, and delivers it as the Delivery of Set.With says. Errors name the file.
func (s *Split) Decode(i int) (*image.RGBA, error) { return s.decodeInto(i, nil) }

// decodeInto is like Decode, but may reuse the buffers of scratch, which can be nil. The image is then valid only until scratch is
// used again.
func (s *Split) decodeInto(i int, scratch *codec.Scratch) (*image.RGBA, error) {
	img, _, err := s.decodeFile(i, scratch)
	// With Delivery.ReplaceBroken, the split has a standIn, and a substitute takes the place of a broken image.
	if broken := brokenFile(err); broken != nil && s.standIn != nil {
		return s.replace(i, broken)
	}
	return img, err
}

// view calls use with image i as Decode returns it, which is valid until use returns. raster.Pixels is a view of pixels that does
// not copy them.
func (s *Split) view(i int, use func(raster.Pixels)) error {
	// s.origin is where the split's images come from (source.go).
	// A pixelSource, such as a raw pack, has decoded pixels, which need no copy. Decode reports an index that is out of range.
	if pixels, ok := s.origin.(pixelSource); ok && i >= 0 && i < len(s.Images) {
		return pixels.view(s, i, use)
	}
	img, err := s.Decode(i)
	if err == nil {
		use(raster.Of(img))
	}
	return err
}

// Eval writes image i to dst as the network takes it in an evaluation, which is as t.Eval prepares it.
func (s *Split) Eval(dst []float32, i int, t *Transform) error {
	return s.view(i, func(p raster.Pixels) { t.eval(dst, p) })
}

// decodeFile returns image i as it is delivered, and the bytes of its file, which are nil for a raw pack. Unlike Decode, it never
// replaces a broken image. During training, it refuses a file that has changed since the run began (see Files).
func (s *Split) decodeFile(i int, scratch *codec.Scratch) (img *image.RGBA, data []byte, err error) {
	if i < 0 || i >= len(s.Images) {
		return nil, nil, errprefix.Dataset.Errorf("decode image %d: the split has images 0 to %d", i, len(s.Images)-1)
	}
	if pixels, ok := s.origin.(pixelSource); ok {
		err = pixels.view(s, i, func(p raster.Pixels) { img = p.RGBA() }) // The pixels are already decoded.
		return img, nil, err
	}
	data, err = s.readUnchanged(i)
	if err != nil {
		return nil, nil, err
	}
	d := s.decoder // This is a copy, since goroutines share the split.
	d.scratch = scratch
	img, err = d.decodeBox(data, s.Images[i].Box) // Box is the dataset's bounding box for the image; it may be empty.
	if err != nil {
		return nil, nil, s.failDecoding(i, data, err)
	}
	return img, data, nil
}

// readUnchanged returns the bytes of the file of image i. During training, it fails if they are not those that the run began with.
func (s *Split) readUnchanged(i int) ([]byte, error) {
	data, metadata, err := s.readMarked(i) // metadata is what the file system has said of the file; it is zero for a pack.
	if err != nil {
		return nil, err
	}
	// s.files has the state of the files when training began. It is nil if they are not watched, and then accepts everything.
	if err := s.files.check(i, data, metadata); err != nil {
		return nil, &FileError{File: s.File(i), Err: err}
	}
	return data, nil
}

// failDecoding returns the FileError for image i, whose bytes could not be decoded. It also drops any cached copy of the file, since
// the disk may have failed only this time.
func (s *Split) failDecoding(i int, data []byte, why error) error {
	if tree, ok := s.origin.(fileTree); ok {
		tree.forget(s.File(i))
	}
	// A file that has changed does not count as broken, because it may be intact on other machines.
	changeErr := s.files.checkBroken(i, data) // It is nil unless data differs from what the run began with.
	return &FileError{File: s.File(i), Broken: changeErr == nil, Err: cmp.Or(changeErr, why)}
}

// decoder turns the bytes of an image file into pixels, as a Delivery says.
type decoder struct {
	delivery Delivery       // delivery with its defaults filled in
	turbo    *codec.Turbo   // libjpeg-turbo, for JPEG files; nil means Go's decoder
	scratch  *codec.Scratch // reusable buffers, set only in a copy that decodes a single image; may be nil
}

// decode decodes a whole file, and rotates it by its EXIF orientation if that is on. Unless Delivery.Store is 0, fit shrinks the
// shorter side to that length.
func (d *decoder) decode(data []byte) (img *image.RGBA, err error) {
	orientation := d.orientation(data)
	// Scratch.Rows lets the decoder stop after the rows of pixels that the caller needs. But rotating or resizing needs all of them.
	if d.scratch != nil && (orientation != 1 || d.delivery.Store > 0) {
		d.scratch.Rows = nil
	}
	if d.turbo != nil {
		img, err = d.turbo.Decode(data, d.scratch)
	} else {
		img, err = codec.Decode(data)
	}
	if err != nil {
		return nil, err
	}
	return codec.Upright(fit(img, d.delivery.Store), orientation), nil // Rotating last moves the fewest pixels.
}

// orientation returns the EXIF orientation to apply to a file. It is 1, which means upright, if rotation is off.
func (d *decoder) orientation(data []byte) int {
	if d.delivery.ExifRotation != RotationOn {
		return 1
	}
	return codec.Orientation(data)
}

// decodeBox decodes the part of an image that lies in box, or the whole image if the box is empty. box refers to the upright
// image at its full size, so the part is cut out before it is resized.
func (d *decoder) decodeBox(data []byte, box image.Rectangle) (*image.RGBA, error) {
	if box.Empty() {
		return d.decode(data)
	}
	img, _, err := d.decodePart(data, box)
	if err != nil {
		return nil, err
	}
	return fit(img, d.delivery.Store), nil
}

// decodePart is decodeBox without the resizing. It also reports whether transparent pixels were laid over black instead of white.
func (d *decoder) decodePart(data []byte, box image.Rectangle) (img *image.RGBA, onBlack bool, err error) {
	var whole image.Rectangle // bounds of the upright image before the crop, for the error below
	crop := func(img *image.RGBA) *image.RGBA {
		img = codec.Upright(img, d.orientation(data))
		whole = img.Rect
		if box.Empty() {
			return img
		}
		return codec.ToRGBA(img.SubImage(box))
	}
	// A transparent image is laid over white, or over black if it would otherwise be blank. That depends on the cropped region,
	// so codec.DecodePart gets the crop as a function. It also serves all files if Go's decoder is used.
	if d.turbo == nil || codec.MayBeTransparent(data) {
		img, onBlack, err = codec.DecodePart(data, crop)
	} else {
		img, err = d.turbo.Decode(data, nil)
		if err == nil {
			img = crop(img)
		}
	}
	if err == nil && img.Rect.Empty() {
		return nil, false, fmt.Errorf("its bounding box %v lies outside its %dx%d pixels", box, whole.Dx(), whole.Dy())
	}
	return img, onBlack, err
}
