package dataset

import (
	"context"
	"image"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// A thumbnail is a tiny copy of an image, which serves to find near-duplicates. It follows from the file and the box alone. The box
// (Image.Box) is the part of the file that is the image, and an empty box means all of it. No Delivery changes a thumbnail, and
// libjpeg-turbo has no part in it. For a large JPEG file, it is made from the means of the file's 8 x 8 blocks, which need no full decoding.

// leastReduced is the shorter side, in pixels, from which the block means of a JPEG file are fine enough for a thumbnail.
const leastReduced = 256

// unscaled is the scale that tells thumbnail.Of that an image has its full size.
const unscaled = 1

// thumbnailOf returns the upright thumbnail of a file, or of a box in it. The thumbnail is zero if the file cannot be decoded.
func thumbnailOf(data []byte, box image.Rectangle) thumbnail.Thumbnail {
	t, _ := thumbnailAndImage(data, box)
	return t
}

// thumbnailAndImage is thumbnailOf that also returns the image, if it had to decode one. That image is upright, has its full size,
// and comes from Go's decoder.
func thumbnailAndImage(data []byte, box image.Rectangle) (thumbnail.Thumbnail, *image.RGBA) {
	if blocks, region := reduce(data, box); blocks != nil {
		// Each pixel of blocks stands for BlockSide x BlockSide pixels of the image.
		return thumbnail.Of(blocks, codec.BlockSide, region), nil
	}
	plain := decoder{delivery: Delivery{ExifRotation: RotationOn}}
	img, err := plain.decodeBox(data, box)
	if err != nil {
		return thumbnail.Thumbnail{}, nil
	}
	return thumbnail.Of(img, unscaled, img.Rect), img
}

// reduce returns the means of the blocks of a large JPEG file as an upright image, and the region of the box in the pixels that
// the blocks cover. For other files, blocks is nil.
func reduce(data []byte, box image.Rectangle) (blocks *image.RGBA, region image.Rectangle) {
	if !box.Empty() && min(box.Dx(), box.Dy()) < leastReduced {
		return nil, region
	}
	blocks, size := codec.DecodeBlockMeans(data, leastReduced)
	if blocks == nil {
		return nil, region
	}
	orientation := codec.Orientation(data)
	// The blocks also cover the padding of the image to whole blocks, which a rotation can move to the top or the left.
	region = codec.UprightPart(size, blocks.Rect.Size().Mul(codec.BlockSide), orientation)
	if !box.Empty() {
		region = box.Add(region.Min).Intersect(region)
	}
	if region.Empty() {
		return nil, region
	}
	return codec.Upright(blocks, orientation), region
}

// imageNeed says what a pack needs of a decoded image.
type imageNeed int

const (
	needPixels imageNeed = iota // A raw pack stores the pixels.
	needSize                    // An encoded pack decodes a file only to check it and to record its size, so any decoder will do.
)

// decodeWithThumbnail returns the results of decodeBox and thumbnailOf, and decodes the file only once where it can.
func (d *decoder) decodeWithThumbnail(data []byte, box image.Rectangle, need imageNeed) (*image.RGBA, thumbnail.Thumbnail, error) {
	t, img := thumbnailAndImage(data, box)
	if img != nil && d.canReuse(img, data, need) {
		return fit(img, d.delivery.Store), t, nil
	}
	img, err := d.decodeBox(data, box)
	return img, t, err
}

// canReuse reports whether img, which thumbnailAndImage has decoded from data, only needs resizing to be what d delivers.
func (d *decoder) canReuse(img *image.RGBA, data []byte, need imageNeed) bool {
	// libjpeg-turbo gives other pixels than Go's decoder.
	if need == needPixels && d.turbo != nil && codec.Sniff(data).Name == "JPEG" {
		return false
	}
	// img is rotated already. But d may not rotate at all, or only after resizing, which gives other pixels.
	resizes := d.delivery.Store > 0 && min(img.Rect.Dx(), img.Rect.Dy()) > d.delivery.Store
	rotatesAlike := d.delivery.ExifRotation == RotationOn && !resizes
	const upright = 1 // the EXIF orientation of an image that needs no rotation
	return rotatesAlike || codec.Orientation(data) == upright
}

// Thumbnails returns the thumbnails of some images, which serve to find near-duplicates when a dataset is split. It takes them from
// a pack that has them, and decodes the other images on all cores. A broken or missing image gets the zero value. done is called
// after each image.
func (s *Split) Thumbnails(ctx context.Context, images []int, done func()) ([]thumbnail.Thumbnail, error) {
	all := s.passOver(images)
	found := make([]thumbnail.Thumbnail, len(all))
	if p := s.pack(); p != nil {
		if err := p.readThumbnails(ctx, all, found, done); err != nil {
			return nil, err
		}
	}
	isFound := func(k int) bool { return found[k] != thumbnail.Thumbnail{} }
	missing := slices.DeleteFunc(span(len(all)), isFound) // indices into all and found
	toDecode := pass(pick(all, missing))
	err := toDecode.readEach(ctx, processors.Cores(), wantBytes, func(n int) error {
		defer done()
		k := missing[n] // n is an index into toDecode.
		// Persistently retries a failed read. Unusable then says that the file is missing or broken.
		err := Persistently(ctx, func() (err error) {
			found[k], err = s.thumbnail(all[k].index)
			return err
		})
		if Unusable(err) {
			return nil
		}
		return err
	})
	return found, err
}

// StoresThumbnail reports whether a pack has the thumbnail of image i, so that Thumbnails need not decode it.
func (s *Split) StoresThumbnail(ctx context.Context, i int) (stored bool, err error) {
	images := s.passOver([]int{i})
	if p := s.pack(); p != nil {
		// readThumbnails calls its last argument only for an image whose thumbnail the pack has.
		err = p.readThumbnails(ctx, images, make([]thumbnail.Thumbnail, len(images)), func() { stored = true })
	}
	return stored, err
}

// thumbnail computes the thumbnail of image i. For a raw pack, it must use the stored pixels in place of the original file.
func (s *Split) thumbnail(i int) (t thumbnail.Thumbnail, err error) {
	if _, raw := s.origin.(pixelSource); raw {
		img, _, err := s.decodeFile(i, nil)
		if err != nil {
			return t, err
		}
		return thumbnail.Of(img, unscaled, img.Rect), nil
	}
	data, err := s.source().read(s, i)
	if err != nil {
		return t, err
	}
	return thumbnailOf(data, s.Images[i].Box), nil
}
