package dataset

import (
	"context"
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
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/usertext"
)

// A pack is a folder. packPixels has all images, those for training first, with nothing between them, and packAbout is a JSON object
// that describes them. The index is checked whole when a pack is opened; each image is compared with its checksum when it is read.
//
// An encoded pack has the original files, sorted by class, and lists them in packList. A raw pack has height rows of width R, G, B bytes
// for each image, in the order of the list, which is in packAbout.
//
// A pack of recordsVersion lists its images in packRecords, and can have rows of neither split. packColumns is there if the rows have
// other cells or an order. Only OpenImages reads it, so a pack of any version can have one.
const (
	packPixels  = "images.pack"
	packAbout   = "pack.json"
	packList    = "images.json.gz"
	packRecords = "images.records"
	packColumns = "columns.records"
	packPieces  = "pieces.records"
)

// isPack reports whether a folder has files of a pack, also of an old or incomplete one.
func isPack(dir string) bool {
	pixels, err := fs.Glob(os.DirFS(dir), "*.pack")
	begun, _ := fs.Glob(os.DirFS(dir), "_begun-*-of-*") // These marks of package parts precede the first part.
	return err == nil && len(pixels)+len(begun) > 0 || fileTree{}.isFile(filepath.Join(dir, packAbout))
}

// packVersion is raised whenever other programs would misread a pack. Those of version 0 do not say which.
//
//	0    lossy WebP files were decoded with too little contrast, and rotated ones not always rotated
//	1    classes for validation have a number of their own; before, their folder was called val
//	2    images have cameras, episodes or bounding boxes; a pack without these is of version 1
//	3    encoded packs
//	4    packs of both kinds that have further rows, such as those without a label, or that are in parts (packparts.go)
const packVersion, encodedVersion, recordsVersion = 4, 3, 4

// storeVersion is raised whenever fit would give other pixels.
const storeVersion = 1

// maxPackImages is the most images that Pack takes. An open pack needs about 200 bytes of memory for each.
const maxPackImages = 100_000_000

// checksum is the CRC-32C, whose polynomial processors compute.
func checksum(pix []byte) uint32 { return crc32.Checksum(pix, crc32.MakeTable(crc32.Castagnoli)) }

// pack is the source of an encoded pack.
type pack struct {
	packFile
	images   []stored // those for training first
	combined bool     // of several datasets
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
func OpenPack(path string) (*Set, error) { return openPack(path, false) }

// openPack opens a pack as OpenImages does if all is set, and otherwise as Open does.
func openPack(path string, all bool) (*Set, error) {
	set, err := openPackFiles(path)
	if err != nil {
		return nil, err
	}
	if !all && set.untrainable {
		err = fmt.Errorf("dataset: %s was packed from images without the labels or splits that training needs, so it can only be embedded", path)
	} else if all {
		err = set.showAllRows()
	}
	if err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return set, nil
}

// showAllRows gives a pack its Rest and its columns, and to each split the folder that its files had.
func (s *Set) showAllRows() error {
	err := s.readColumns()
	s.Rest = s.packedRest
	s.unlabelled = unlabelledRows{} // They are not left out.
	for k, split := range s.splits() {
		if folder := s.packedPrefixes[k]; folder != "" && folder != "." {
			split.Root = s.Root + "/" + folder
		}
	}
	return err
}

func openPackFiles(path string) (*Set, error) {
	if err := checkFolder(path); err != nil && !bucket.Is(path) {
		return nil, err
	}
	for _, name := range []string{packAbout, packPixels, packList, packRecords} {
		if file := filepath.Join(path, name); disk.IsLFSPointer(disk.Head(file)) {
			return nil, fmt.Errorf("dataset: %w", disk.CheckPlain(file))
		}
	}
	x, err := readPackIndex(path)
	var src packFile
	var size int64
	if err == nil {
		src, size, err = x.openImages(path)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = whyNoPack(path, err)
	}
	if errors.Is(err, parts.ErrUnfinished) || errors.Is(err, errShardsInBucket) {
		return nil, fmt.Errorf("dataset: %w", err)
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

var errShardsInBucket = errors.New("holds shards, which this command cannot read in a bucket")

// whyNoPack explains the missing index of an unfinished pack and of shards in a bucket. For other folders it returns missing.
func whyNoPack(path string, missing error) error {
	ctx := context.Background()
	_, err := manifestOf(ctx, path)
	if errors.Is(err, parts.ErrUnfinished) {
		return err
	}
	if !bucket.Is(path) {
		return missing
	}
	folder := &shardFolder{address: path}
	shards, _, _ := folder.listBucket(ctx) // Without a listing there are none.
	_ = folder.Close()                     // nothing was written
	if len(shards) == 0 {
		return missing
	}
	return fmt.Errorf("%s %w; run `metrix data pack %s PACK`", path, errShardsInBucket, usertext.Quote(path))
}

// open makes the set of an index, whose images must fill the size bytes of src.
func (x *packIndex) open(path string, src packFile, size int64) (*Set, error) {
	set := &Set{
		Name: x.Name, Root: path, Layout: LayoutPack, Halved: x.Halved, packedAs: x.Layout, corrected: x.Corrections,
		hasColumns: x.Columns != "", packedColumns: x.Columns, untrainable: x.Untrainable, packedFolders: x.Folders, datasets: x.Datasets,
		packedPrefixes: x.prefixes(),
	}
	for _, folder := range x.Folders {
		if folder != "" && !filepath.IsLocal(folder) {
			return nil, fmt.Errorf("the folder %q leads out of the dataset", clip(folder))
		}
	}
	p := &pack{packFile: src, combined: x.Datasets != nil, images: make([]stored, 0, len(x.Train.stored)+len(x.Test.stored)+len(x.rest.stored))}
	origin := x.source(p)
	end := int64(0)
	var splits [3]*Split
	for k, listed := range []packSplit{x.Train, x.Test, x.rest} {
		s, err := listed.open(k == 2 || x.Untrainable)
		if err != nil {
			return nil, err
		}
		s.Root = path
		s.origin = origin
		s.decoder.delivery = x.delivery()
		for i, pixels := range listed.stored {
			if x.Version < encodedVersion {
				pixels.offset, pixels.length = end, 0
			}
			if pixels.offset < 0 || pixels.bytes() > size-pixels.offset {
				return nil, fmt.Errorf("%s has %d bytes, too few for its images", packPixels, size)
			}
			end = max(end, pixels.offset+pixels.bytes())
			s.numbers[i] = len(p.images)
			p.images = append(p.images, pixels)
		}
		splits[k] = s
	}
	set.Train, set.Test = splits[0], splits[1]
	if end != size && x.Parts == nil || set.Digest() != x.Digest {
		return nil, errors.New("it is damaged")
	}
	if len(splits[2].Images) > 0 {
		set.takeRest(splits[2])
	}
	if x.Datasets != nil {
		set.note("the pack combines %s, and searches each test set in its own gallery", firstOf(x.Datasets))
	}
	if x.Version == 0 {
		set.asReleased(x.Layout)
	}
	return set, nil
}

// source returns that of some images of the pack.
func (x *packIndex) source(p *pack) source {
	if x.encoded() {
		return p
	}
	return &rawPack{pack: p, first: x.Version == 0}
}

// checkPackedPath is checkPath for which a backslash is part of a name.
func checkPackedPath(name string) error { return checkPath(strings.ReplaceAll(name, `\`, "_")) }

// open checks a split of an index, and makes room for the numbers of its images.
func (x *packSplit) open(mayBeEmpty bool) (*Split, error) {
	s := &Split{
		Images: x.images, Classes: x.Classes, validation: x.Validation, QueryImages: x.QueryImages, partless: x.partless,
		parts: x.parts, trainable: x.trainable, numbers: make([]int, len(x.images)),
	}
	n := len(s.Images)
	if s.QueryImages < 0 || s.QueryImages > n || s.QueryImages == n && !mayBeEmpty {
		return nil, fmt.Errorf("it has a split of %d images, of which %d are queries", n, s.QueryImages)
	}
	for i, im := range s.Images {
		if im.Class < 0 || im.Class >= len(s.Classes) {
			return nil, fmt.Errorf("image %q has %dx%d pixels and class %d of %d", im.Path, x.stored[i].width, x.stored[i].height, im.Class, len(s.Classes))
		}
		if err := checkPackedPath(im.Path); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// takeRest gives a pack its rows of neither split, and counts those without a label.
func (s *Set) takeRest(rest *Split) {
	s.packedRest = rest
	s.unlabelled = unlabelledRows{forTraining: rest.trainable, offered: true, inFolder: labelsInPaths(s.packedAs)}
	for _, im := range rest.Images {
		if rest.Classes[im.Class] == "" {
			s.unlabelled.count++
		}
	}
	if n := len(rest.Images) - s.unlabelled.count; n > 0 {
		s.note("%s left out without a split", count(n, "image is", "images are"))
	}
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
