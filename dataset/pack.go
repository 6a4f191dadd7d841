package dataset

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A pack is a folder with two files: packPixels has the pixels of all images, those for training first, height rows of
// width R, G, B bytes each and nothing between them; packAbout is a JSON object that lists the images. It is
// checked whole when a pack is opened. The pixels are read image by image and compared with their checksums.
const (
	packPixels = "images.pack"
	packAbout  = "pack.json"
)

// isPack reports whether a folder has files of a pack, also of an old or incomplete one.
func isPack(dir string) bool {
	pixels, err := fs.Glob(os.DirFS(dir), "*.pack")
	return err == nil && len(pixels) > 0 || isFile(filepath.Join(dir, packAbout))
}

// packVersion is raised whenever other programs would misread a pack. Those of version 0 do not say which.
//
//	0    lossy WebP files were decoded with too little contrast, and rotated ones not always rotated
//	1    classes for validation have a number of their own; before, their folder was called val
//	2    images have cameras, episodes or bounding boxes; a pack without these is of version 1
const packVersion = 2

// storeVersion is raised whenever fit would give other pixels.
const storeVersion = 1

// maxPackImages is the most images that Pack takes. An open pack needs about 200 bytes of memory for each.
const maxPackImages = 100_000_000

// checksum is the CRC-32C, whose polynomial processors compute.
func checksum(pix []byte) uint32 { return crc32.Checksum(pix, crc32.MakeTable(crc32.Castagnoli)) }

// pack is the images of a split in an open pack. It is safe for concurrent use until it is closed.
type pack struct {
	*packIndex
	images  []stored
	reader  packFile
	buffers sync.Pool // of *[]byte, for the pixels of an image
}

// OpenPack opens the set that Pack has written to the folder path. Its layout is LayoutPack, its
// images are delivered as they were packed (see Set.With), and their paths are those of the files
// they came from, which are not needed any more. The index is read and checked; pixels are read
// when they are used. Close releases the files.
func OpenPack(path string) (*Set, error) {
	if err := checkFolder(path); err != nil && !bucket.Is(path) {
		return nil, err
	}
	for _, name := range []string{packAbout, packPixels} {
		if file := filepath.Join(path, name); disk.IsLFSPointer(disk.Head(file)) {
			return nil, fmt.Errorf("dataset: %w", disk.CheckPlain(file))
		}
	}
	x, err := readPackIndex(path)
	var src packFile
	var size int64
	if err == nil {
		src, size, err = openSource(path, packPixels)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("dataset: %s is not a pack, or an old or incomplete one; a pack is a folder with %s and %s, made by `metrix data pack`", path, packAbout, packPixels)
	}
	if err != nil {
		return nil, fmt.Errorf("dataset: open pack %s: %w", path, err)
	}
	set, err := x.open(path, src, size)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("dataset: open pack %s: %w; copy it again, or pack the files again", path, err), src.Close())
	}
	return set, nil
}

// open makes the set of an index, whose images must fill the size bytes of src.
func (x *packIndex) open(path string, src packFile, size int64) (*Set, error) {
	set, next := &Set{Name: x.Name, Root: path, Layout: LayoutPack, Halved: x.Halved}, int64(0)
	for _, part := range []struct {
		packSplit
		dst **Split
	}{{x.Train, &set.Train}, {x.Test, &set.Test}} {
		s := &Split{Root: path, Images: part.images, Classes: part.Classes, validation: part.Validation, QueryImages: part.QueryImages}
		s.pack = &pack{packIndex: x, images: part.stored, reader: src}
		if n := len(s.Images); n == 0 || s.QueryImages < 0 || s.QueryImages >= n {
			return nil, fmt.Errorf("it has a split of %d images, of which %d are queries", n, s.QueryImages)
		}
		for i, im := range s.Images {
			pixels := &part.stored[i]
			if im.Class < 0 || im.Class >= len(s.Classes) {
				return nil, fmt.Errorf("image %q has %dx%d pixels and class %d of %d", im.Path, pixels.width, pixels.height, im.Class, len(s.Classes))
			}
			if pixels.bytes() > size-next {
				return nil, fmt.Errorf("%s has %d bytes, too few for its images", packPixels, size)
			}
			if err := checkPath(im.Path); err != nil {
				return nil, err
			}
			pixels.offset, next = next, next+pixels.bytes()
		}
		*part.dst = s
	}
	if next != size || set.Digest() != x.Digest {
		return nil, errors.New("it is damaged")
	}
	if x.Version == 0 {
		set.asReleased(x.Layout)
	}
	return set, nil
}

// asReleased completes a pack of version 0.
func (s *Set) asReleased(layout string) {
	train := s.Train.Images
	folder := func(i int) string { return strings.Split(train[i].Path, "/")[0] }
	if last := len(train) - 1; layout == LayoutFolder && folder(0) == partTrain && folder(last) == partVal {
		s.Train.validation = len(s.Train.Classes) - train[slices.IndexFunc(train, func(im Image) bool { return strings.HasPrefix(im.Path, partVal+"/") })].Class
	}
	washed := 0
	for _, split := range []*Split{s.Train, s.Test} {
		for _, im := range split.Images {
			if codec.IsWebP(im.Path) {
				washed++
			}
		}
	}
	if washed > 0 {
		s.note("%s is of a version that stored lossy WebP images with too little contrast (%s); pack the files again, unless you resume a run that began with it", s.Root, count(washed, "image", "images"))
	}
}

// view calls use with image i, which is valid until use returns.
func (p *pack) view(i int, use func(raster.Pixels)) error {
	if i < 0 || i >= len(p.images) {
		return fmt.Errorf("dataset: decode image %d: the split has images 0 to %d", i, len(p.images)-1)
	}
	buf, _ := p.buffers.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	defer p.buffers.Put(buf)
	im := p.images[i]
	*buf = raster.Grow(*buf, int(im.bytes()))
	if err := p.read(*buf, im); err != nil {
		return &FileError{File: p.reader.Name(), Err: fmt.Errorf("image %d: %w", i, err)}
	}
	use(raster.Pixels{Pix: *buf, Stride: 3 * int(im.width), Step: 3, W: int(im.width), H: int(im.height)})
	return nil
}

var errDamaged = errors.New("its pixels are damaged; copy the pack again, or pack the files again")

// read reads the pixels of an image and compares them with their checksum.
func (p *pack) read(dst []byte, im stored) error {
	whole := func(pix []byte) bool { return checksum(pix) == im.crc }
	if remote, ok := p.reader.(*bucket.Reader); ok {
		return remote.Read(dst, im.offset, whole)
	}
	if _, err := p.reader.ReadAt(dst, im.offset); err != nil {
		return err
	}
	if !whole(dst) {
		return errDamaged
	}
	return nil
}

// check reads image i.
func (p *pack) check(i int) check {
	im := p.images[i]
	if err := p.read(make([]byte, im.bytes()), im); err != nil {
		return check{reason: err.Error()}
	}
	return check{bytes: im.bytes(), sum: im.sum()}
}
