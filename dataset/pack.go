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

// isPack reports whether a folder has files of a pack, also of an old or incomplete one.
func isPack(tree listing.FS, dir string) bool {
	entries, _ := tree.Folders().ReadDir(dir) // A folder that cannot be listed may still have an index.
	return tree.IsFile(filepath.Join(dir, packfile.AboutFile)) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		isMarker, _ := filepath.Match("_begun-*-of-*", e.Name()) // Package parts writes these markers before the first part.
		return isMarker || strings.HasSuffix(e.Name(), ".pack")
	})
}

// pack is the source of an encoded pack, which stores the original image files. Package packfile describes the format.
// The embedded packFile has the bytes of all images. A part is here one of the files in which a large pack stores them.
type pack struct {
	packFile
	images   []packfile.Stored // where each image is stored, training images first
	combined bool              // whether the pack combines several datasets
	parts    []int64           // bytes of the images and thumbnails of each part; see packfile.Header.Parts
	// gauge measures how long reads take, from which ahead decides whether prefetching is worth while.
	gauge prefetch.Gauge
	ahead *prefetcher
}

func newPack(file packFile) *pack {
	p := &pack{packFile: file}
	p.ahead = prefetch.NewPool(&p.gauge, archive.Readers(), p.fetch)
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
	isVersion0 bool      // whether the pack has version 0
	buffers    sync.Pool // pool of *[]byte, each for the pixels of one image

	allOnWhite bool // whether all transparency was laid over white; see packfile.Header.BlackGrounds
}

// OpenPack opens the set that Pack has written to the folder path. Its layout is LayoutPack, the
// images of a raw pack are delivered as they were packed (see Set.With), and their paths are those of the files
// they came from, which are not needed any more. The index is read and checked; pixels are read
// when they are used. Close releases the files.
func OpenPack(path string) (*Set, error) { return openPack(path, trainingView) }

// openPack is OpenPack for any use: v completes the set for training, embedding or packing, or refuses it.
func openPack(path string, v viewer) (*Set, error) {
	set, err := openPackFiles(path)
	if err != nil {
		return nil, err
	}
	if err := v.ofSet(set); err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return set, nil
}

// openPackFiles reads the index of a pack, and opens the files of its images. Its errors say how to repair the pack.
func openPackFiles(path string) (*Set, error) {
	if err := choice.CheckFolder(path); err != nil && !bucket.Is(path) {
		return nil, err
	}
	// A clone without Git LFS has pointers in place of the files, for which CheckPlain has the error.
	for _, name := range []string{packfile.AboutFile, packfile.ImagesFile, packfile.ListFile, packfile.RecordsFile} {
		if file := filepath.Join(path, name); disk.IsLFSPointer(disk.Head(file)) {
			return nil, errprefix.Dataset.Errorf("%w", disk.CheckPlain(file))
		}
	}
	x, err := readPackIndex(path)
	var src packFile // the bytes of all images
	var size int64
	if err == nil {
		src, size, err = x.openImages(path)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = whyNoPack(path, err)
	}
	// From here on, err is that of the index or of the images. These first two errors say themselves what to do.
	if errors.Is(err, parts.ErrUnfinished) || errors.Is(err, errShardsInBucket) {
		return nil, errprefix.Dataset.Errorf("%w", err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errprefix.Dataset.Errorf("%s is not a pack, or an old or incomplete one; a pack is a folder with %s and %s, made by `metrix data pack`", path, packfile.AboutFile, packfile.ImagesFile)
	}
	if err != nil {
		return nil, errprefix.Dataset.Errorf("open pack %s: %w", path, err)
	}
	set, err := x.open(path, src, size)
	if err != nil {
		return nil, errors.Join(errprefix.Dataset.Errorf("open pack %s: %w; copy it again, or pack the files again", path, err), src.Close())
	}
	return set, nil
}

var errShardsInBucket = errors.New("holds shards, which this command cannot read in a bucket")

// whyNoPack explains why path has no index of a pack, if the pack is unfinished or path holds shards in a bucket. For other
// folders it returns the error missing.
func whyNoPack(path string, missing error) error {
	ctx := context.Background()
	_, err := manifestOf(ctx, path)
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

// open builds the set that the index describes. The images of the index must fill the size bytes of src.
func (x *packIndex) open(path string, src packFile, size int64) (*Set, error) {
	for _, folder := range x.Folders {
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
		packedPrefixes: x.Prefixes(), pattern: x.Pattern,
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
	for _, text := range x.Warnings {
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
	p.parts = x.Parts
	p.images = make([]packfile.Stored, 0, len(x.Train.stored)+len(x.Test.stored)+len(x.rest.stored))
	origin := x.source(p)
	for k, inIndex := range []packSplit{x.Train, x.Test, x.rest} {
		mayBeEmpty := k == restIndex || x.Untrainable
		s, err := inIndex.open(mayBeEmpty)
		if err != nil {
			return splits, 0, err
		}
		s.Root = path
		s.origin = origin
		s.decoder.delivery = x.delivery()
		for i, im := range inIndex.stored {
			// Before version 3, all packs were raw, and the index has no offsets: each image follows the one before.
			if x.Version < packfile.EncodedVersion {
				im.Offset = imagesEnd
				im.Length = 0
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

// open checks a split of an index and converts it to a Split. It allocates Split.originIndices, which the caller fills.
func (x *packSplit) open(mayBeEmpty bool) (*Split, error) {
	s := &Split{
		Images: x.images, Classes: x.Classes, validationClasses: x.Validation, QueryImages: x.QueryImages, rowsWithoutPart: x.rowsWithoutPart,
		parts: x.parts, unlabelledForTraining: x.unlabelledForTraining, originIndices: make([]int, len(x.images)),
	}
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

// takeRest gives a pack its rows of neither split, and counts those without a label.
func (s *Set) takeRest(rest *Split) {
	s.asideRows = rest
	s.unlabelled = unlabelledRows{forTraining: rest.unlabelledForTraining, inFolder: layouts.LabelsInPaths(s.packedLayout)}
	for _, im := range rest.Images {
		if rest.Classes[im.Class] == "" {
			s.unlabelled.count++
		}
	}
	// The remaining rows have a label. They were left out because they have no split, or because their table marks them so.
	if n := len(rest.Images) - s.unlabelled.count; n > 0 {
		reason := "without a split"
		if slices.ContainsFunc(s.warnings, storedtext.NamesLeftOutColumn) {
			reason = "by the column " + columns.LeftOut + ", or without a split"
		}
		s.note("%s left out %s", phrase.Count(n, "image is", "images are"), reason)
	}
}

// completeVersion0 derives the validation classes of a pack of version 0 from its paths, and warns of its WebP images. That version
// did not record how many classes validate, which only their folder val shows, and it decoded lossy WebP with too little contrast.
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
		if err := p.fill(*buf, s, i); err != nil {
			return err
		}
		stored.data = *buf
	}
	use(raster.Pixels{Pix: stored.data, Stride: 3 * int(im.Width), Step: 3, W: int(im.Width), H: int(im.Height)})
	return nil
}

var errDamaged = errors.New("its pixels are damaged; copy the pack again, or pack the files again")

// fill reads the bytes of an image and compares them with their checksum.
func (p *pack) fill(dst []byte, s *Split, i int) (err error) {
	defer p.gauge.Observe(time.Now(), len(dst))
	im := p.images[s.originIndices[i]]
	// The reader of a pack in a bucket caches what it downloads, and is given the checksum test to apply itself.
	if remote := s.remote(); remote != nil {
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
	return readResult{data: data}, p.fill(data, request.split, request.index)
}

// sum returns the SHA-256 that the index has for the original file of image i.
func (p *pack) sum(s *Split, i int) (sum [sha256.Size]byte, err error) {
	sum = p.images[s.originIndices[i]].SHA256
	if sum == [sha256.Size]byte{} {
		err = errDamaged
	}
	return sum, err
}

// header returns the size of image i from the index, and an empty text, since the index does not have the image's format.
func (p *pack) header(s *Split, i int) (string, image.Point) {
	im := p.images[s.originIndices[i]]
	return "", image.Pt(int(im.Width), int(im.Height))
}
