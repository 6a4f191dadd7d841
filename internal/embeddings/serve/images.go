package serve

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"html/template"
	"image"
	"image/jpeg"
	"path"
	"sync"

	imagedraw "golang.org/x/image/draw"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// Images reads the original images of an index, so that pages can show them. They are files, perhaps inside archives, or lie in
// a pack: a dataset that metrix data pack has stored in large files. A raw pack has decoded pixels in place of the original files.
type Images struct {
	table  *vectors.Table                         // the rows of the index: the path and the box of each image
	Decode func(data []byte) (*image.RGBA, error) // decodes any image file, rotated by its EXIF orientation
	pack   *dataset.Set                           // pack that holds the images; nil if they are files
	order  []int                                  // for each row of the table, its position in the pack; nil if they are the same
	files  archive.Tree                           // reads the images that are in no pack, also from inside archives

	opening sync.Once // runs openPack, which sets pack and order
}

// OpenImages returns the images of a table. They may have been moved since they were embedded, and Image then fails.
// Nothing is read yet. The caller must call Close.
func OpenImages(t *vectors.Table) (*Images, error) {
	// A Delivery says how image files are decoded. Pages always show images upright.
	decode, err := dataset.Delivery{ExifRotation: dataset.RotationOn}.DecodeFunc()
	if err != nil {
		return nil, err
	}
	ims := &Images{table: t, Decode: decode}
	// BlackGrounds is about transparent images, and serves here only to recognise a table of a release up to 0.7.0, which lacks it.
	// Such a table's paths into zip files have the names as that release decoded them, which GuessZipNames repeats.
	if !t.BlackGrounds {
		ims.files.ZipNames = earlier.GuessZipNames
	}
	return ims, nil
}

// openPack looks for a pack when the first image is wanted, since its bucket may be slow or out of reach.
func (ims *Images) openPack() {
	// table.Data is the dataset that was embedded, and table.Reading says how it was read, if the index records that.
	open := dataset.OpenPack
	if r := ims.table.Reading; r != nil && r.Found == dataset.LayoutPack {
		open = dataset.Reading{}.OpenImages // Unlike OpenPack, this includes the rows that have no label, as the set's Rest.
	}
	// If the data is no pack, or cannot be opened, ims.pack stays nil and the images are read as files.
	if set, err := open(ims.table.Data); err == nil {
		// With returns the set with upright images. A raw pack cannot be rotated any more, and stays as it is despite the error.
		upright, _ := set.With(dataset.Delivery{ExifRotation: dataset.RotationOn})
		ims.pack = cmp.Or(upright, set)
		ims.order = set.Order()
	}
}

// findInPack returns the split of the pack that has row i of the table, and the image's index in it. The split is nil if the pack has
// another image there, or none.
func (ims *Images) findInPack(i int) (*dataset.Split, int) {
	// at counts the images of the training split, the test split and the rest, in that order.
	at := i
	if i < len(ims.order) {
		at = ims.order[i]
	}
	for _, split := range []*dataset.Split{ims.pack.Train, ims.pack.Test, ims.pack.Rest} {
		if split == nil { // Rest may be missing.
			break
		}
		if at >= len(split.Images) {
			at -= len(split.Images)
			continue
		}
		// The pack may have been replaced since it was embedded. The image's path is relative to its split, and the table's to the pack.
		if path.Join(split.Root, split.Images[at].Path) != path.Join(ims.pack.Root, ims.table.Paths[i]) {
			return nil, 0
		}
		return split, at
	}
	return nil, 0
}

// Close closes the pack or the archives that the images are in.
func (ims *Images) Close() error {
	// This waits for an openPack in progress, and prevents a later one.
	ims.opening.Do(func() {})
	if ims.pack != nil {
		return ims.pack.Close()
	}
	return ims.files.Close()
}

// Image returns image i of the table, cropped to its box.
func (ims *Images) Image(i int) (*image.RGBA, error) {
	ims.opening.Do(ims.openPack)
	if ims.pack != nil {
		if split, at := ims.findInPack(i); split != nil {
			return split.Decode(at)
		}
		return nil, fmt.Errorf("%s is another pack than the one whose images were embedded", ims.table.Data)
	}
	// File is the image's path on this machine, and MaxBytes limits the size that is read. An empty box stands for the whole image.
	data, err := ims.files.ReadFile(ims.table.File(i), archive.MaxBytes)
	if err != nil {
		return nil, err
	}
	return dataset.Delivery{ExifRotation: dataset.RotationOn}.DecodeBox(data, ims.table.Box(i))
}

// shrink scales img down so that its longer side is at most side pixels.
func shrink(img image.Image, side int) image.Image {
	bounds := img.Bounds()
	scale := float64(side) / float64(max(bounds.Dx(), bounds.Dy()))
	if scale >= 1 {
		return img
	}
	small := image.NewRGBA(image.Rect(0, 0, max(1, int(float64(bounds.Dx())*scale)), max(1, int(float64(bounds.Dy())*scale))))
	imagedraw.ApproxBiLinear.Scale(small, small.Bounds(), img, bounds, imagedraw.Src, nil)
	return small
}

// The longer sides of images on pages, in pixels.
const (
	imageSide  = 192
	screenSide = 1600 // for an image that is shown on its own
)

// DataURL returns a thumbnail of an image as a data URL, for a self-contained page. It returns "" if err is not nil or encoding fails.
// It takes an error so that the results of Images.Image can be passed to it directly.
func DataURL(img image.Image, err error) template.URL {
	var b bytes.Buffer
	if err != nil || jpeg.Encode(&b, shrink(img, imageSide), nil) != nil {
		return ""
	}
	return template.URL("data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(b.Bytes()))
}
