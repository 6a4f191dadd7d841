package dataset

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"image"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// PackOptions say how Pack makes a pack.
type PackOptions struct {
	Delivery                       // how the images are decoded; must match the recipes that will use the pack
	Threads  int                   // images decoded at a time; 0 means all cores
	Progress func(done, total int) // may be nil; called by one goroutine at a time

	// Encoded stores the original files in place of their pixels. Delivery is then ignored, because such a pack supports every Delivery.
	Encoded bool

	// SkipBroken also leaves out the images of Train and Test that are missing or corrupt.
	SkipBroken bool
	// Tasks is the number of processes that call Reading.Pack with the same arguments, or -1 if it is not known. Task is the index of
	// this process, from 0. If Tasks is 0 or 1, this process works alone.
	Task, Tasks int

	Note func(text string) // receives remarks for the user, such as which images are left out; may be nil
}

// note formats a remark and passes it to Note, if that is set.
func (opt PackOptions) note(format string, args ...any) {
	if opt.Note != nil {
		opt.Note(fmt.Sprintf(format, args...))
	}
}

// tell joins notes to one line and passes it to Note, unless it is empty.
func (opt PackOptions) tell(notes ...string) {
	if text := strings.Join(notes, "; "); text != "" {
		opt.note("%s", usertext.Line(text))
	}
}

// threads returns the number of images that are decoded at a time.
func (opt PackOptions) threads() int { return cmp.Or(max(0, opt.Threads), processors.Cores()) }

// delivery says how the images are decoded. An encoded pack ignores opt.Delivery. It decodes only to check the files, and for
// their sizes and thumbnails.
func (opt PackOptions) delivery() Delivery {
	switch {
	case !opt.Encoded:
		return opt.Delivery
	case HasTurbo():
		return Delivery{ExifRotation: RotationAuto, Decoder: DecoderTurbo}
	}
	return Delivery{ExifRotation: RotationAuto}
}

// Pack decodes and resizes every image of a set once and writes the pixels to dir, from which
// OpenPack and Open deliver them with the same bits as the files would under the same Delivery. The
// pack is a function of the files, the options and, through the decoder, of the Go release or the
// library's version; neither the number of threads nor the time leaves a trace. With opt.Encoded, it writes the files
// themselves, and decodes them only to check them.
//
// The pack has all rows of the set, also those without a label, and the other columns of its table.
//
// It is written whole or not at all: into a hidden folder beside dir, synced, renamed at the end.
// dir must not exist or be empty. A file of Train or Test that cannot be decoded is an error that names it. Other such rows are left out.
func Pack(ctx context.Context, dir string, set *Set, opt PackOptions) error {
	if set == nil {
		return errNoSet
	}
	contents, err := opt.contents(set)
	if err != nil {
		return err
	}
	return contents.writeWhole(ctx, dir)
}

// contents returns the contents of the pack of a set, before any image is stored.
func (opt PackOptions) contents(set *Set) (packContents, error) {
	// Packed is true only for a raw pack. An encoded pack still has the files, and can be packed again.
	if packing, packed := set.Packed(); packed {
		return packContents{}, errprefix.Dataset.Errorf("pack: %s is a pack already, with side %d; give the folder of the files", set.Root, packing.Store)
	}
	// The training split of a pack cannot have unlabelled images. A pack stores those with the rows of neither split.
	if slices.ContainsFunc(set.Train.Images, func(im Image) bool { return im.Class == noClass }) {
		return packContents{}, errprefix.Dataset.Errorf("pack: the set has unlabelled training images; pack it as it was opened, and call WithUnlabelled on the pack")
	}
	set, err := set.With(opt.delivery())
	if err == nil {
		set, err = set.withAllRows() // This adds the rows of neither split, and the other columns of the table.
	}
	if err != nil {
		return packContents{}, err
	}
	if n := set.countRows(); n > packfile.MaxImages {
		return packContents{}, packfile.TooManyImages(set.Root, n)
	}
	return packContents{PackOptions: opt, set: set}, nil
}

// writeWhole writes a pack whose images are in one file, as opposed to a pack in parts (packparts.go).
func (c packContents) writeWhole(ctx context.Context, dir string) error {
	w := newPackWriter(c, c.set.rows())
	if bucket.Is(dir) { // dir is the URL of a folder in an object store.
		return packToStore(ctx, dir, w)
	}
	entries, err := os.ReadDir(dir)
	isFree := err == nil && len(entries) == 0 || errors.Is(err, fs.ErrNotExist)
	if !isFree {
		return errprefix.Dataset.Errorf("pack: %s already exists; remove it or give another folder", dir)
	}
	// WriteFolder renames temp to dir once the callback has filled it. All three arguments of cmp.Or run, and the first error counts.
	err = listing.WriteFolder(dir, func(temp string) error {
		err := writeSynced(filepath.Join(temp, packfile.ImagesFile), func(out io.Writer) error { return w.write(ctx, out, temp) })
		return cmp.Or(err, w.spool.remove(), disk.Sync(temp))
	})
	if err != nil {
		return errprefix.Dataset.Errorf("pack %s: %w", c.set.Root, err)
	}
	return disk.Sync(filepath.Dir(filepath.Clean(dir)))
}

// packWriter stores the images of some rows. It embeds the packContents, which have the options, the set, and the entries of the
// pack's index (images). A parameter called row is an index in rows, and also in images and thumbnails.
// If the source is slow to read in the order of the pack, the images are first copied to a spool, which is a temporary file.
// For a bucket, the writer first only lays the images out, and the upload then reads them through ReadAt (packsource.go).
type packWriter struct {
	packContents
	rows       pass     // rows has the split of each image, and its index in that split.
	present    []bool   // present says which rows had their files when the parts of a pack in parts were planned. It may be nil.
	indexFiles []string // indexFiles are the files of the index, in the order in which they were written.

	thumbnails []packfile.Thumbnail // a tiny copy of each image, for finding near-duplicates; set when the row is loaded

	// order has the rows whose bytes have been written, in that order. A row may be a box, that is a rectangle within its file. The
	// boxes of one file may share its bytes, and then only the first is listed.
	order []int
	// size is the number of bytes of images that have been written.
	size  int64
	spool *spool // spool is nil if the images are read from the set as they are needed.

	progressMu   sync.Mutex // progressMu guards loadedImages and the calls of Progress.
	loadedImages int        // the count that Progress gets

	// The remaining fields serve only an upload (packsource.go). recent is a ring buffer of the images that it has read last, so that
	// a read which continues within an image need not load it again. reloads is the position in that buffer.
	recent  [16]atomic.Pointer[recentImage]
	reloads atomic.Uint32

	// releasesMu guards releases, the functions that release the prefetches of an upload.
	releasesMu sync.Mutex
	releases   []func()
}

// newPackWriter returns a writer for some rows of c.set, with an empty entry for each.
func newPackWriter(c packContents, rows pass) *packWriter {
	c.images = make([]packfile.Stored, len(rows))
	return &packWriter{packContents: c, rows: rows, thumbnails: make([]packfile.Thumbnail, len(rows))}
}

// loadFromSet returns the bytes that the pack stores for an image, and its entry without the offset. Both are empty if the image is
// left out. It also sets the row's thumbnail. Several goroutines may call it for different rows.
func (w *packWriter) loadFromSet(row int) ([]byte, packfile.Stored, error) {
	split, inSplit := w.rows[row].split, w.rows[row].index
	img, data, thumb, err := w.decodeRow(row)
	wasPresent := element(w.present, row) // false if present is nil
	if errors.Is(err, fs.ErrNotExist) && wasPresent {
		return nil, packfile.Stored{}, fmt.Errorf("%s has vanished since the command began; check that this machine still has the data, and repeat it", split.File(inSplit))
	}
	// A missing or broken image is left out if no run would use it, or if SkipBroken is set.
	if Unusable(err) && w.mayOmit(split) {
		return nil, packfile.Stored{}, nil
	}
	if err != nil {
		return nil, packfile.Stored{}, err
	}
	entry := packfile.Stored{Width: int32(img.Rect.Dx()), Height: int32(img.Rect.Dy()), Length: int32(len(data)), SHA256: sha256.Sum256(data)}
	if !w.hasThumbnail(row) {
		w.thumbnails[row] = packfile.Thumbnail{Key: packfile.KeyOf(entry.SHA256, split.Images[inSplit].Box), Pixels: thumb}
	}
	if !w.Encoded {
		// A raw pack stores the pixels. A Length of 0 says that their size follows from the width and height.
		data = packedPixels(img)
		entry.Length = 0
	}
	entry.CRC = packfile.Checksum(data)
	return data, entry, nil
}

// hasThumbnail reports whether a row has been loaded before. An upload loads each row a second time.
func (w *packWriter) hasThumbnail(row int) bool {
	return w.thumbnails[row].Key != packfile.ThumbnailKey{}
}

// decodeRow returns the decoded image of a row and the bytes of its file. It makes the thumbnail only if the row has none yet.
func (w *packWriter) decodeRow(row int) (img *image.RGBA, data []byte, t thumbnail.Thumbnail, err error) {
	s, i := w.rows[row].split, w.rows[row].index
	if w.hasThumbnail(row) {
		img, data, err = s.decodeFile(i, nil) // Without a scratch buffer, img has memory of its own.
		return img, data, t, err
	}
	data, err = s.readUnchanged(i) // This reads the file.
	if err != nil {
		return nil, nil, t, err
	}
	need := needPixels
	if w.Encoded {
		need = needSize // An encoded pack records only the width and the height of the decoded image.
	}
	img, t, err = s.decoder.decodeWithThumbnail(data, s.Images[i].Box, need)
	if err != nil {
		return nil, nil, t, s.failDecoding(i, data, err) // This names the file in the error.
	}
	return img, data, t, nil
}

// countLoaded reports that another image has been loaded.
func (w *packWriter) countLoaded() {
	w.progressMu.Lock()
	defer w.progressMu.Unlock()
	w.loadedImages++
	if w.Progress != nil {
		w.Progress(w.loadedImages, len(w.images))
	}
}

// storedBytes returns the bytes that the pack stores for an image. They come from the spool, whose filling has already set the entry
// in w.images. Without a spool, it loads the image and sets its entry.
func (w *packWriter) storedBytes(row int) (data []byte, err error) {
	if w.spool != nil {
		return w.spool.read(row, w.images[row].Bytes())
	}
	data, w.images[row], err = w.loadFromSet(row)
	if err == nil {
		w.countLoaded()
	}
	return data, err
}

// write writes packfile.ImagesFile to out, and the index to the folder dir. It may leave a spool there, which the caller removes.
func (w *packWriter) write(ctx context.Context, out io.Writer, dir string) error {
	// fillSpool does nothing unless the source is slow to read in the order of the pack.
	err := w.fillSpool(ctx, dir)
	if err == nil {
		err = w.writeImages(ctx, out, w.storageOrder())
	}
	if err != nil {
		return err
	}
	// The index records in which ways this release reads the images differently from the first release of metrix.
	w.corrections = w.set.Corrections()
	writeIndexFile := func(name string, write func(io.Writer) error) error {
		w.indexFiles = append(w.indexFiles, name)
		return writeSynced(filepath.Join(dir, name), write)
	}
	err = writeIndexFile(packfile.ThumbnailsFile, func(out io.Writer) error {
		_, err := packfile.WriteThumbnails(out, w.thumbnails)
		return err
	})
	if err != nil {
		return err
	}
	// writeIndex writes the remaining files, the last of which makes the pack complete.
	return w.writeIndex(writeIndexFile)
}

// storageOrder returns the indices of all rows in the order in which they are stored. An encoded pack is sorted by split and class.
func (c packContents) storageOrder() []int {
	var order []int
	for _, s := range c.set.splits() {
		first := len(order)
		inSplit := span(len(s.Images)) // 0, 1, 2 and so on
		if c.Encoded {
			slices.SortStableFunc(inSplit, func(a, b int) int { return s.Images[a].Class - s.Images[b].Class })
		}
		for _, i := range inSplit {
			order = append(order, first+i)
		}
	}
	return order
}

// imagesPerThread is the number of images that each thread loads before they are written. That is few enough for the memory, and
// keeps all threads busy.
const imagesPerThread = 8

// writeImages writes the images of the rows to out, in the given order. It loads a chunk of them in parallel, and then writes that.
func (w *packWriter) writeImages(ctx context.Context, out io.Writer, order []int) error {
	threads := w.threads()
	chunkSize := imagesPerThread * threads
	data := make([][]byte, chunkSize)
	boxedFiles := fileOffsets{}
	// The window reads the files' bytes ahead of the position that Reach reports. With a spool, no file is read, so Reach is not called.
	ahead := w.rows.window(order, wantBytes)
	defer ahead.Close()
	for start := 0; start < len(order); start += chunkSize {
		chunk := order[start:min(start+chunkSize, len(order))]
		err := parallel.Each(ctx, threads, len(chunk), func(k int) (err error) {
			if w.spool == nil {
				ahead.Reach(start + k)
			}
			data[k], err = w.storedBytes(chunk[k])
			return err
		})
		if err != nil {
			return err
		}
		for k, row := range chunk {
			if err := w.appendImage(out, row, data[k], boxedFiles); err != nil {
				return err
			}
		}
	}
	return nil
}

// fileOffsets has the offsets of some stored files, by their SHA-256.
type fileOffsets map[[sha256.Size]byte]int64

// appendImage writes the bytes of a row after those written so far, and sets the row's offset. In an encoded pack, the boxes of one
// file share its bytes, so the file is written only for the first. boxedFiles records such files.
func (w *packWriter) appendImage(out io.Writer, row int, data []byte, boxedFiles fileOffsets) error {
	im := &w.images[row]
	if im.Width == 0 {
		return nil // The image is unusable, and is left out.
	}
	if offset, isStored := boxedFiles[im.SHA256]; isStored {
		im.Offset = offset
		return nil
	}
	im.Offset = w.size
	w.size += im.Bytes()
	w.order = append(w.order, row)
	if w.Encoded && !w.rows[row].image().Box.Empty() {
		boxedFiles[im.SHA256] = im.Offset
	}
	_, err := out.Write(data)
	return err
}

// writeSynced creates a file and syncs it to the disk, so that it survives a power cut.
func writeSynced(file string, write func(io.Writer) error) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	// If the disk is full, scratch.Writer empties the cache and tries again.
	out := bufio.NewWriterSize(scratch.Writer{File: f}, 1<<20)
	err = write(out)
	return errors.Join(err, out.Flush(), f.Sync(), f.Close())
}

// packedPixels returns the R, G, B bytes of an image, without alpha. The rows of img must have no padding.
func packedPixels(img *image.RGBA) []byte {
	pix := make([]byte, 0, len(img.Pix)/4*3)
	for src := img.Pix; len(src) >= 4; src = src[4:] {
		pix = append(pix, src[0], src[1], src[2])
	}
	return pix
}
