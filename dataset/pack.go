package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"image"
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

// A pack is a folder. packPixels has all images, those for training first, with nothing between them, and packAbout is a JSON object
// that describes them. The index is checked whole when a pack is opened; each image is compared with its checksum when it is read.
//
// An encoded pack has the original files, sorted by class, and lists them in packList. A raw pack has height rows of width R, G, B bytes
// for each image, in the order of the list, which is in packAbout.
const (
	packPixels = "images.pack"
	packAbout  = "pack.json"
	packList   = "images.json.gz"
)

// isPack reports whether a folder has files of a pack, also of an old or incomplete one.
func isPack(dir string) bool {
	pixels, err := fs.Glob(os.DirFS(dir), "*.pack")
	return err == nil && len(pixels) > 0 || fileTree{}.isFile(filepath.Join(dir, packAbout))
}

// packVersion is raised whenever other programs would misread a pack. Those of version 0 do not say which.
//
//	0    lossy WebP files were decoded with too little contrast, and rotated ones not always rotated
//	1    classes for validation have a number of their own; before, their folder was called val
//	2    images have cameras, episodes or bounding boxes; a pack without these is of version 1
//	3    encoded packs, and only these
const packVersion, encodedVersion = 3, 3

// storeVersion is raised whenever fit would give other pixels.
const storeVersion = 1

// maxPackImages is the most images that Pack takes. An open pack needs about 200 bytes of memory for each.
const maxPackImages = 100_000_000

// checksum is the CRC-32C, whose polynomial processors compute.
func checksum(pix []byte) uint32 { return crc32.Checksum(pix, crc32.MakeTable(crc32.Castagnoli)) }

// pack is the source of an encoded pack.
type pack struct {
	packFile
	images []stored // those for training first
}

// rawPack is the source of a raw one.
type rawPack struct {
	*pack
	first   bool      // it is of version 0
	buffers sync.Pool // of *[]byte, for the pixels of an image
}

// OpenPack opens the set that Pack has written to the folder path. Its layout is LayoutPack, the
// images of a raw pack are delivered as they were packed (see Set.With), and their paths are those of the files
// they came from, which are not needed any more. The index is read and checked; pixels are read
// when they are used. Close releases the files.
func OpenPack(path string) (*Set, error) {
	if err := checkFolder(path); err != nil && !bucket.Is(path) {
		return nil, err
	}
	for _, name := range []string{packAbout, packPixels, packList} {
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
	set, next := &Set{Name: x.Name, Root: path, Layout: LayoutPack, Halved: x.Halved, packedAs: x.Layout, corrected: x.Corrections}, int64(0)
	p := &pack{packFile: src, images: make([]stored, 0, len(x.Train.stored)+len(x.Test.stored))}
	var origin source = p
	if x.Version != encodedVersion {
		origin = &rawPack{pack: p, first: x.Version == 0}
	}
	for _, part := range []struct {
		packSplit
		dst **Split
	}{{x.Train, &set.Train}, {x.Test, &set.Test}} {
		s := &Split{Root: path, Images: part.images, Classes: part.Classes, validation: part.Validation, QueryImages: part.QueryImages}
		s.origin, s.numbers, s.decoder.delivery = origin, make([]int, len(s.Images)), x.delivery()
		if n := len(s.Images); n == 0 || s.QueryImages < 0 || s.QueryImages >= n {
			return nil, fmt.Errorf("it has a split of %d images, of which %d are queries", n, s.QueryImages)
		}
		for i, im := range s.Images {
			pixels := part.stored[i]
			if im.Class < 0 || im.Class >= len(s.Classes) {
				return nil, fmt.Errorf("image %q has %dx%d pixels and class %d of %d", im.Path, pixels.width, pixels.height, im.Class, len(s.Classes))
			}
			if x.Version != encodedVersion {
				pixels.offset, pixels.length = next, 0
			}
			if pixels.offset < 0 || pixels.bytes() > size-pixels.offset {
				return nil, fmt.Errorf("%s has %d bytes, too few for its images", packPixels, size)
			}
			if err := checkPath(strings.ReplaceAll(im.Path, `\`, "_")); err != nil { // A backslash is part of a name here.
				return nil, err
			}
			next = max(next, pixels.offset+pixels.bytes())
			s.numbers[i], p.images = len(p.images), append(p.images, pixels)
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
func (p *rawPack) view(s *Split, i int, use func(raster.Pixels)) error {
	buf, _ := p.buffers.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	defer p.buffers.Put(buf)
	im := p.images[s.numbers[i]]
	*buf = raster.Grow(*buf, int(im.bytes()))
	if err := p.fill(*buf, s, i); err != nil {
		return err
	}
	use(raster.Pixels{Pix: *buf, Stride: 3 * int(im.width), Step: 3, W: int(im.width), H: int(im.height)})
	return nil
}

var errDamaged = errors.New("its pixels are damaged; copy the pack again, or pack the files again")

// fill reads the bytes of an image and compares them with their checksum.
func (p *pack) fill(dst []byte, s *Split, i int) (err error) {
	im := p.images[s.numbers[i]]
	if remote := s.remote(); remote != nil {
		err = remote.Read(dst, im.offset, im.matches)
	} else if _, err = p.ReadAt(dst, im.offset); err == nil && !im.matches(dst) {
		err = errDamaged
	}
	if err != nil {
		return &FileError{File: p.Name(), Err: fmt.Errorf("image %d: %w", i, err)}
	}
	return nil
}

func (p *pack) size(s *Split, i int) int64 { return p.images[s.numbers[i]].bytes() }

func (p *pack) read(s *Split, i int) ([]byte, error) {
	data := make([]byte, p.size(s, i))
	return data, p.fill(data, s, i)
}

func (p *pack) sum(s *Split, i int) (sum [sha256.Size]byte, err error) {
	if sum = p.images[s.numbers[i]].sha256; sum == [sha256.Size]byte{} {
		err = errDamaged
	}
	return sum, err
}

func (p *pack) header(s *Split, i int) (string, image.Point) {
	im := p.images[s.numbers[i]]
	return "", image.Pt(int(im.width), int(im.height))
}
