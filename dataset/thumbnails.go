package dataset

import (
	"context"
	"image"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// A thumbnail is a tiny copy of an image, which serves to find near-duplicates. It follows from the file and the box alone. No
// Delivery changes it, and libjpeg-turbo has no part in it. For a large JPEG file, it is made from the means of the file's
// 8 x 8 blocks, which need no full decoding.

// leastReduced is the shorter side, in pixels, from which the block means of a JPEG file are fine enough for a thumbnail.
const leastReduced = 256

// thumbnailOf returns the upright thumbnail of a file, or of a box in it. The thumbnail is zero if the file cannot be decoded.
func thumbnailOf(data []byte, box image.Rectangle) thumbnail.Thumbnail {
	if blocks, region := reduce(data, box); blocks != nil {
		// Each pixel of blocks stands for BlockSide x BlockSide pixels of the image. Below, 1 says that img has its full size.
		return thumbnail.Of(blocks, codec.BlockSide, region)
	}
	plain := decoder{delivery: Delivery{ExifRotation: RotationOn}}
	img, err := plain.decodeBox(data, box)
	if err != nil {
		return thumbnail.Thumbnail{}
	}
	return thumbnail.Of(img, 1, img.Rect)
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

// thumbnailWith is thumbnailOf for a caller that has already decoded the file to img with d. It reuses img if that has the pixels
// that thumbnailOf would decode.
func (d *decoder) thumbnailWith(img *image.RGBA, data []byte, box image.Rectangle) thumbnail.Thumbnail {
	// thumbnailOf decodes at full size, with Go's decoder, and rotates. img is of no use if it may differ in any of these.
	resized := d.delivery.Store > 0 && min(img.Rect.Dx(), img.Rect.Dy()) >= d.delivery.Store
	byTurbo := d.turbo != nil && codec.Sniff(data).Name == "JPEG"
	if resized || byTurbo || d.delivery.ExifRotation != RotationOn && codec.Orientation(data) != 1 {
		return thumbnailOf(data, box)
	}
	if blocks, region := reduce(data, box); blocks != nil {
		return thumbnail.Of(blocks, codec.BlockSide, region)
	}
	return thumbnail.Of(img, 1, img.Rect)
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
	missing := slices.DeleteFunc(span(len(all)), func(k int) bool { return found[k] != thumbnail.Thumbnail{} })
	// false prefetches the bytes of the images, and not only their hashes.
	err := pass(pick(all, missing)).readEach(ctx, runtime.GOMAXPROCS(0), false, func(n int) error {
		defer done()
		k := missing[n]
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
		return thumbnail.Of(img, 1, img.Rect), nil
	}
	data, err := s.source().read(s, i)
	if err != nil {
		return t, err
	}
	return thumbnailOf(data, s.Images[i].Box), nil
}
