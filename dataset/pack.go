package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"image"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// This file opens a pack and reads its images. A packIndex is the pack's header (packfile.Header), with a packSplit for each of Train,
// Test and Rest. Rest has the images of neither split. The index is turned into a Set, whose splits all read from one source: a pack or
// a rawPack. An image is found through Split.originIndices, which has its position in pack.images.

// isPack reports whether a folder has files of a pack, also of an old or incomplete one.
func isPack(tree listing.FS, dir string) bool {
	entries, _ := tree.Folders().ReadDir(dir) // A folder that cannot be listed may still have an index.
	return tree.IsFile(filepath.Join(dir, packfile.AboutFile)) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		isMarker, _ := filepath.Match("_begun-*-of-*", e.Name()) // Package parts writes these markers before the first part.
		return isMarker || strings.HasSuffix(e.Name(), ".pack")
	})
}

// pack is the source of an encoded pack, which stores the original image files. Package packfile describes the format.
// The embedded packFile reads the bytes of all images as if they were one file. A large pack stores them in several files, its parts.
type pack struct {
	packFile
	images          []packfile.Stored // where each image is stored, training images first
	combined        bool              // whether the pack combines several datasets
	bytesOfEachPart []int64           // bytes of the images and thumbnails of each part; see packfile.Header.Parts
	// ahead reads the images that Split.Prefetch announces. gauge measures how long reads take, from which ahead decides whether that
	// is worth while.
	gauge prefetch.Gauge
	ahead *prefetcher
}

func newPack(file packFile) *pack {
	p := &pack{packFile: file}
	p.ahead = prefetch.NewPool(&p.gauge, archive.Readers(), p.fetch) // Readers is the most reads that may be in flight.
	return p
}

// Close ends the prefetching, and closes the files.
func (p *pack) Close() error {
	p.ahead.Close()
	return p.packFile.Close()
}

// rawPack is the source of a raw pack, which stores decoded pixels.
type rawPack struct {
	*pack
	isVersion0 bool      // whether the pack has the first format version; see completeVersion0
	buffers    sync.Pool // pool of *[]byte, each for the pixels of one image

	allOnWhite bool // whether all transparency was laid over white; see packfile.Header.BlackGrounds
}

// OpenPack opens the set that Pack has written to the folder path. Its layout is LayoutPack. The images keep the paths of the
// original files, which are not needed any more. Those of a raw pack are delivered as they were packed (see Set.With).
// The index is read and checked at once, and pixels are read when they are used. Close releases the files.
func OpenPack(path string) (*Set, error) { return openPack(path, trainingView) }

// openPack is OpenPack for any use: purpose completes the set for training, embedding or packing, or refuses it.
func openPack(path string, purpose viewer) (*Set, error) {
	set, err := openPackFiles(path)
	if err != nil {
		return nil, err
	}
	if err := purpose.ofSet(set); err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return set, nil
}

// openPackFiles reads the index of a pack, and opens the files of its images. Its errors say how to repair the pack.
func openPackFiles(path string) (*Set, error) {
	// CheckFolder looks at the disk, so its error does not count for an address in a bucket.
	if err := choice.CheckFolder(path); err != nil && !bucket.Is(path) {
		return nil, err
	}
	// A clone without Git LFS has pointers in place of the files. Head returns a file's first bytes, and CheckPlain explains a pointer.
	for _, name := range []string{packfile.AboutFile, packfile.ImagesFile, packfile.ListFile, packfile.RecordsFile} {
		if file := filepath.Join(path, name); disk.IsLFSPointer(disk.Head(file)) {
			return nil, errprefix.Dataset.Errorf("%w", disk.CheckPlain(file))
		}
	}
	index, err := readPackIndex(path)
	var imageFile packFile // the bytes of all images
	var size int64
	if err == nil {
		imageFile, size, err = index.openImages(path)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = whyNoPack(path, err)
	}
	// From here on, err is that of the index or of the images. These first two errors include their remedy, and are passed on as they are.
	if errors.Is(err, parts.ErrUnfinished) || errors.Is(err, errShardsInBucket) {
		return nil, errprefix.Dataset.Errorf("%w", err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errprefix.Dataset.Errorf("%s is not a pack, or an old or incomplete one; a pack is a folder with %s and %s, made by `metrix data pack`", path, packfile.AboutFile, packfile.ImagesFile)
	}
	if err != nil {
		return nil, errprefix.Dataset.Errorf("open pack %s: %w", path, err)
	}
	set, err := index.buildSet(path, imageFile, size)
	if err != nil {
		return nil, errors.Join(errprefix.Dataset.Errorf("open pack %s: %w; copy it again, or pack the files again", path, err),
			imageFile.Close())
	}
	return set, nil
}

var errShardsInBucket = errors.New("holds shards, which this command cannot read in a bucket")

// whyNoPack improves on missing, the error that path has no index of a pack. It does so if a pack in parts is unfinished, or if path
// is a bucket folder with shards, which are a dataset's tar or Parquet files. Otherwise it returns missing.
func whyNoPack(path string, missing error) error {
	ctx := context.Background()
	_, err := manifestOf(ctx, path) // For an unfinished pack, its error names the missing parts.
	if errors.Is(err, parts.ErrUnfinished) {
		return err
	}
	if !bucket.Is(path) {
		return missing
	}
	shards, err := Reading{}.findShards(ctx, path)
	if shards == nil {
		return cmp.Or(err, missing)
	}
	_ = shards.Close() // Nothing was written.
	return fmt.Errorf("%s %w; run `metrix data pack %s PACK`", path, errShardsInBucket, usertext.Quote(path))
}

// buildSet builds the set that the index describes. The images of the index must fill the size bytes of src.
func (x *packIndex) buildSet(path string, src packFile, size int64) (*Set, error) {
	for _, folder := range x.Folders { // These are the root folders of each split's original files.
		if folder != "" && !filepath.IsLocal(folder) {
			return nil, fmt.Errorf("the folder %q leads out of the dataset", phrase.Clip(folder))
		}
	}
	splits, imagesEnd, err := x.openSplits(path, src, size)
	if err != nil {
		return nil, err
	}
	set := x.newSet(path)
	set.Train, set.Test = splits[0], splits[1]
	// The images must end where the file ends, unless the pack is in parts, which also hold thumbnails.
	// The digest is a hash of the images' order and classes, which the header recorded when the pack was written.
	hasExtraBytes := imagesEnd != size && x.Parts == nil
	if hasExtraBytes || set.Digest() != x.Digest {
		return nil, errors.New("it is damaged")
	}
	if rest := splits[restIndex]; len(rest.Images) > 0 {
		set.takeRest(rest)
	}
	if x.Datasets != nil {
		set.note("the pack combines %s, and searches each test set in its own gallery", phrase.FirstOf(x.Datasets))
	}
	if x.Version == 0 {
		set.completeVersion0(x.Layout)
	}
	// Earlier releases laid all transparent images over white, which made white drawings blank.
	if raw, ok := set.Train.origin.(*rawPack); ok && raw.allOnWhite {
		set.noteBlankImages(raw)
	}
	return set, nil
}

// restIndex is the index of Rest in an array of Train, Test and Rest.
const restIndex = 2

// newSet returns a set with what the header of the pack at path says. It has no splits yet.
func (x *packIndex) newSet(path string) *Set {
	set := &Set{
		Name: x.Name, Root: path, Layout: LayoutPack, Halved: x.Halved, packedLayout: x.Layout, corrections: x.Corrections,
		warnings: x.Warnings, packedFolders: x.Folders, datasets: x.Datasets,
		packedPrefixes: x.Prefixes(), pattern: x.Pattern, generated: x.Generated,
	}
	if x.Untrainable {
		set.refusal = errprefix.Dataset.Errorf("%s was packed from images without the labels or splits that training needs, so it can only be embedded", path)
	}
	if x.Undrawable != "" { // It says why no test split should be drawn from the pack; see Set.CheckDraw.
		set.drawRefusal = errprefix.Dataset.Errorf("when %s was packed: %s; then pack it again", path, x.Undrawable)
		if x.TestRows { // The reason is that some training rows are marked for testing.
			set.drawRefusal = layouts.WithTestRows(set.drawRefusal)
		}
	}
	// Columns is the hash of the file with the table's other columns. That file is read only on demand.
	if x.Columns != "" {
		set.readCells = packedCells{path, x.Columns}.read
	}
	for _, text := range x.Warnings { // These notes on the original files were stored as text, from which CodeOf recovers their codes.
		set.notes.AddWith(storedtext.CodeOf(text), "when it was packed: %s", text)
	}
	// Copies is the note on identical images, which was worked out when the pack was written.
	set.note("%s", x.Copies)
	return set
}

// openSplits returns Train, Test and Rest, which read their images from the size bytes of src. It also returns the offset at which
// the last image ends.
func (x *packIndex) openSplits(path string, src packFile, size int64) (splits [3]*Split, imagesEnd int64, err error) {
	p := newPack(src)
	p.combined = x.Datasets != nil
	p.bytesOfEachPart = x.Parts
	p.images = make([]packfile.Stored, 0, len(x.Train.stored)+len(x.Test.stored)+len(x.rest.stored))
	origin := x.source(p)
	for k, inIndex := range []packSplit{x.Train, x.Test, x.rest} {
		mayBeEmpty := k == restIndex || x.Untrainable
		s, err := inIndex.toSplit(mayBeEmpty)
		if err != nil {
			return splits, 0, err
		}
		s.Root = path
		s.origin = origin
		s.decoder.delivery = x.delivery() // the decoding and resizing that the header records
		for i, im := range inIndex.stored {
			// Before version 3, all packs were raw, and the index has no offsets: each image follows the one before.
			if x.Version < packfile.EncodedVersion {
				im.Offset = imagesEnd
				im.Length = 0 // Without a length, Bytes follows from the width and the height.
			}
			if im.Offset < 0 || im.Bytes() > size-im.Offset {
				return splits, 0, fmt.Errorf("%s has %d bytes, too few for its images", packfile.ImagesFile, size)
			}
			imagesEnd = max(imagesEnd, im.Offset+im.Bytes())
			s.originIndices[i] = len(p.images)
			p.images = append(p.images, im)
		}
		splits[k] = s
	}
	return splits, imagesEnd, nil
}

// source returns p as an encoded or a raw source, as the index says.
func (x *packIndex) source(p *pack) source {
	if x.Encoded() {
		return p
	}
	return &rawPack{pack: p, isVersion0: x.Version == 0, allOnWhite: !x.BlackGrounds}
}

// checkPackedPath is rows.CheckPath, except that it treats a backslash as part of a file name.
func checkPackedPath(name string) error { return rows.CheckPath(strings.ReplaceAll(name, `\`, "_")) }

// toSplit checks a split of an index and converts it to a Split. It allocates Split.originIndices, which the caller fills.
func (x *packSplit) toSplit(mayBeEmpty bool) (*Split, error) {
	s := &Split{
		Images: x.images, Classes: x.Classes, validationClasses: x.Validation, QueryImages: x.QueryImages, rowsWithoutPart: x.rowsWithoutPart,
		parts: x.parts, unlabelledForTraining: x.unlabelledForTraining, originIndices: make([]int, len(x.images)),
	}
	// The first QueryImages images are queries, and the others are their gallery. A split without separate queries has 0.
	n := len(s.Images)
	hasNoGallery := s.QueryImages == n // That includes a split without images.
	if s.QueryImages < 0 || s.QueryImages > n || (hasNoGallery && !mayBeEmpty) {
		return nil, fmt.Errorf("it has a split of %d images, of which %d are queries", n, s.QueryImages)
	}
	for i, im := range s.Images {
		if im.Class < 0 || im.Class >= len(s.Classes) {
			return nil, fmt.Errorf("image %q has %dx%d pixels and class %d of %d", im.Path, x.stored[i].Width, x.stored[i].Height, im.Class, len(s.Classes))
		}
		if err := checkPackedPath(im.Path); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// takeRest gives the set of a pack its rows of neither split. It counts those without a label, and adds a note on the others.
func (s *Set) takeRest(rest *Split) {
	s.asideRows = rest
	// If the original labels were in the paths, the unlabelled images came from a folder, and not from the rows of a table.
	s.unlabelled = unlabelledRows{forTraining: rest.unlabelledForTraining, inFolder: layouts.LabelsInPaths(s.packedLayout)}
	for _, im := range rest.Images {
		if rest.Classes[im.Class] == "" {
			s.unlabelled.count++
		}
	}
	// The remaining rows have a label. They were left out because they have no split, or because their table marks them so.
	if n := len(rest.Images) - s.unlabelled.count; n > 0 {
		reason := "without a split"
		if slices.ContainsFunc(s.warnings, storedtext.NamesLeftOutColumn) { // Only the stored notes tell that the table had that column.
			reason = "by the column " + columns.LeftOut + ", or without a split"
		}
		s.note("%s left out %s", phrase.Count(n, "image is", "images are"), reason)
	}
}

// completeVersion0 makes up for two flaws of a pack of version 0. That version did not record how many classes validate, so their
// number is derived from the paths in the folder val. It also decoded lossy WebP with too little contrast, which gets a note.
// layout is that of the original files.
func (s *Set) completeVersion0(layout string) {
	train := s.Train.Images
	topFolder := func(i int) string { return strings.Split(train[i].Path, "/")[0] }
	if last := len(train) - 1; layout == LayoutFolder && topFolder(0) == rows.PartTrain && topFolder(last) == rows.PartVal {
		// The classes from that of the first image in val onwards are the validation classes.
		firstVal := slices.IndexFunc(train, func(im Image) bool { return strings.HasPrefix(im.Path, rows.PartVal+"/") })
		s.Train.validationClasses = len(s.Train.Classes) - train[firstVal].Class
	}
	webPImages := 0
	for _, split := range []*Split{s.Train, s.Test} {
		for _, im := range split.Images {
			if codec.IsWebP(im.Path) {
				webPImages++
			}
		}
	}
	if webPImages > 0 {
		s.note("%s is of a version that stored lossy WebP images with too little contrast (%s); pack the files again, unless you resume a run that began with it", s.Root, phrase.Count(webPImages, "image", "images"))
	}
}

// The following methods read the images of a pack, as the source of its splits. Each takes a split, and an index i in its Images.

// view calls use with image i, which is valid until use returns.
func (p *rawPack) view(s *Split, i int, use func(raster.Pixels)) error {
	im := p.images[s.originIndices[i]]
	stored, prefetched := p.ahead.Take(readRequest{imageRef: imageRef{s, i}})
	if !prefetched {
		buf, _ := p.buffers.Get().(*[]byte)
		if buf == nil {
			buf = new([]byte)
		}
		defer p.buffers.Put(buf)
		*buf = raster.Grow(*buf, int(im.Bytes()))
		if err := p.readVerified(*buf, s, i); err != nil {
			return err
		}
		stored.data = *buf
	}
	// The stored pixels are RGB, with 3 bytes each and no padding between rows.
	use(raster.Pixels{Pix: stored.data, Stride: 3 * int(im.Width), Step: 3, W: int(im.Width), H: int(im.Height)})
	return nil
}

var errDamaged = errors.New("its pixels are damaged; copy the pack again, or pack the files again")

// readVerified reads the bytes of image i into dst, which must have their length, and compares them with their checksum.
func (p *pack) readVerified(dst []byte, s *Split, i int) (err error) {
	defer p.gauge.Observe(time.Now(), len(dst))
	im := p.images[s.originIndices[i]]
	// The reader of a pack in a bucket caches what it downloads, and is given the checksum test to apply itself.
	if remote := s.bucketReader(); remote != nil {
		err = remote.Read(dst, im.Offset, im.Matches)
	} else {
		_, err = p.ReadAt(dst, im.Offset)
		if err == nil && !im.Matches(dst) {
			err = errDamaged
		}
	}
	if err != nil {
		return &FileError{File: p.Name(), Err: fmt.Errorf("image %d: %w", i, err)}
	}
	return nil
}

// size returns the number of stored bytes of image i.
func (p *pack) size(s *Split, i int) int64 { return p.images[s.originIndices[i]].Bytes() }

// read returns the stored bytes of image i, from the prefetcher if that has them.
func (p *pack) read(s *Split, i int) ([]byte, error) {
	request := readRequest{imageRef: imageRef{s, i}}
	stored, prefetched := p.ahead.Take(request)
	if prefetched {
		return stored.data, nil
	}
	stored, err := p.fetch(request, alwaysFits)
	return stored.data, err
}

// fetch reads an image for the prefetcher, or for read. fits reports whether there is memory for that many bytes.
func (p *pack) fetch(request readRequest, fits func(bytes int64) bool) (readResult, error) {
	size := p.size(request.split, request.index)
	if !fits(size) {
		return readResult{}, archive.ErrNoRoom
	}
	data := make([]byte, size)
	return readResult{data: data}, p.readVerified(data, request.split, request.index)
}

// sum returns the SHA-256 that the index has for the original file of image i.
func (p *pack) sum(s *Split, i int) (sum [sha256.Size]byte, err error) {
	sum = p.images[s.originIndices[i]].SHA256
	if sum == [sha256.Size]byte{} { // The index has no hash.
		err = errDamaged
	}
	return sum, err
}

// header returns the size of image i from the index, and an empty text, since the index does not have the image's format.
func (p *pack) header(s *Split, i int) (string, image.Point) {
	im := p.images[s.originIndices[i]]
	return "", image.Pt(int(im.Width), int(im.Height))
}
