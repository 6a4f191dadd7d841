package dataset

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// PackOptions say how Pack makes a pack.
type PackOptions struct {
	Delivery                       // what a recipe that is to use the pack says
	Threads  int                   // images decoded at a time; 0 means all cores
	Progress func(done, total int) // may be nil; called by one goroutine at a time

	// Encoded stores the original files in place of their pixels. Delivery is then ignored: such a pack serves any.
	Encoded bool
}

// Pack decodes and resizes every image of a set once and writes the pixels to dir, from which
// OpenPack and Open deliver them with the same bits as the files would under the same Delivery. The
// pack is a function of the files, the options and, through the decoder, of the Go release or the
// library's version; neither the number of threads nor the time leaves a trace. With opt.Encoded, it writes the files
// themselves, and decodes them only to check them.
//
// It is written whole or not at all: into a hidden folder beside dir, synced, renamed at the end.
// dir must not exist or be empty. A file that cannot be decoded is an error that names it.
func Pack(ctx context.Context, dir string, set *Set, opt PackOptions) error {
	if from, packed := set.Packed(); packed {
		return fmt.Errorf("dataset: pack: %s is a pack already, with side %d; give the folder of the files", set.Root, from.Store)
	}
	if n := len(set.Train.Images) + len(set.Test.Images); n > maxPackImages {
		return fmt.Errorf("dataset: pack: %s has %d images, and the limit of a pack is %d; pack a table that lists fewer", set.Root, n, maxPackImages)
	}
	if opt.Encoded {
		if opt.Delivery = (Delivery{ExifRotation: RotationAuto}); HasTurbo() {
			opt.Decoder = DecoderTurbo
		}
	}
	set, err := set.With(opt.Delivery)
	if err != nil {
		return err
	}
	w := &packWriter{PackOptions: opt, set: set}
	if bucket.Is(dir) {
		return packToStore(ctx, dir, w)
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("dataset: pack: %s already exists; remove it or give another folder", dir)
	}
	err = writeFolder(dir, func(temp string) error {
		err := writeSynced(filepath.Join(temp, packPixels), func(out io.Writer) error { return w.write(ctx, out, temp) })
		return cmp.Or(err, w.spool.remove(), disk.Sync(temp))
	})
	if err != nil {
		return fmt.Errorf("dataset: pack %s: %w", set.Root, err)
	}
	return disk.Sync(filepath.Dir(filepath.Clean(dir)))
}

// packWriter makes a pack. It numbers the images of both splits together, those for training first.
type packWriter struct {
	PackOptions
	set    *Set
	images []stored
	order  []int // in which they are stored; boxes of one file share its bytes
	size   int64
	spool  *spool // spool is nil if the images are read from the set as they are needed.

	progress sync.Mutex // progress guards loaded and the calls of Progress.
	loaded   int

	recent  [16]atomic.Pointer[reloaded]
	reloads atomic.Uint32
}

func (w *packWriter) at(image int) (*Split, int) {
	if n := len(w.set.Train.Images); image >= n {
		return w.set.Test, image - n
	}
	return w.set.Train, image
}

// load returns the bytes that are stored for an image, and its entry without the offset.
func (w *packWriter) load(image int) ([]byte, stored, error) {
	s, i := w.at(image)
	img, data, err := s.decodeFile(i, nil)
	if err != nil {
		return nil, stored{}, err
	}
	im := stored{width: int32(img.Rect.Dx()), height: int32(img.Rect.Dy()), length: int32(len(data)), sha256: sha256.Sum256(data)}
	if !w.Encoded {
		data, im.length = packedPixels(img), 0
	}
	im.crc = checksum(data)
	return data, im, nil
}

func (w *packWriter) threads() int { return cmp.Or(max(0, w.Threads), runtime.GOMAXPROCS(0)) }

// countLoaded reports that another image has been loaded.
func (w *packWriter) countLoaded() {
	w.progress.Lock()
	defer w.progress.Unlock()
	w.loaded++
	if w.Progress != nil {
		w.Progress(w.loaded, len(w.images))
	}
}

// fetch returns the bytes that are stored for an image, from the spool or else by loading it.
func (w *packWriter) fetch(image int) (data []byte, err error) {
	if w.spool != nil {
		return w.spool.read(image, w.images[image].bytes())
	}
	data, w.images[image], err = w.load(image)
	if err == nil {
		w.countLoaded()
	}
	return data, err
}

// write writes packPixels to out, and the index to the folder dir. It may leave a spool there, which the caller removes.
func (w *packWriter) write(ctx context.Context, out io.Writer, dir string) error {
	order := slices.Concat(slices.Concat(w.set.Train.ByClass(), w.set.Test.ByClass())...)
	for k := range order {
		if !w.Encoded {
			order[k] = k
		} else if n := len(w.set.Train.Images); k >= n {
			order[k] += n
		}
	}
	w.images = make([]stored, len(order))
	err := w.fillSpool(ctx, dir)
	if err != nil {
		return err
	}
	threads := w.threads()
	data := make([][]byte, 8*threads)      // few enough for the memory, and enough to keep all threads busy
	boxed := map[[sha256.Size]byte]int64{} // offsets
	for part := range slices.Chunk(order, len(data)) {
		err := parallel.Each(ctx, threads, len(part), func(k int) (err error) {
			data[k], err = w.fetch(part[k])
			return err
		})
		for k := 0; k < len(part) && err == nil; k++ {
			im, shared := &w.images[part[k]], false
			if im.offset, shared = boxed[im.sha256]; !shared {
				im.offset, w.size, w.order = w.size, w.size+im.bytes(), append(w.order, part[k])
				_, err = out.Write(data[k])
			}
			if s, i := w.at(part[k]); w.Encoded && !s.Images[i].Box.Empty() {
				boxed[im.sha256] = im.offset
			}
		}
		if err != nil {
			return err
		}
	}
	return w.writeIndex(dir)
}

// indexFiles names the files of the index. The last one makes the pack complete.
func (w *packWriter) indexFiles() []string {
	if w.Encoded {
		return []string{packList, packAbout}
	}
	return []string{packAbout}
}

func (w *packWriter) writeIndex(dir string) error {
	set := *w.set
	set.Train, set.Test = set.Train.inText(), set.Test.inText()
	x := packIndex{
		Version: encodedVersion, Name: set.Name, Digest: set.Digest(), Layout: cmp.Or(set.packedAs, set.Layout),
		Resampling: storeVersion, Corrections: w.set.Corrections(), Halved: set.Halved,
	}
	if !w.Encoded {
		d := w.of(x.Layout)
		x.Version, x.Store, x.Decoder, x.ExifRotation, x.DecoderVersion = 1, d.Store, d.Decoder, d.ExifRotation, set.Train.decoderVersion()
		if slices.ContainsFunc(set.Train.Images, Image.annotated) || slices.ContainsFunc(set.Test.Images, Image.annotated) {
			x.Version = 2 // the lowest that will do, so that earlier releases read it
		}
		return writeSynced(filepath.Join(dir, packAbout), func(out io.Writer) error { return w.list(out, x, &set) })
	}
	err := writeSynced(filepath.Join(dir, packList), func(out io.Writer) error {
		z := gzip.NewWriter(out)
		return errors.Join(w.list(z, x, &set), z.Close())
	})
	return cmp.Or(err, writeSynced(filepath.Join(dir, packAbout), func(out io.Writer) error { return json.NewEncoder(out).Encode(x) }))
}

// list writes an index with the images of a set.
func (w *packWriter) list(out io.Writer, x packIndex, set *Set) error {
	index, images := &indexWriter{out: out}, w.images
	index.write("", x, true)
	for k, s := range []*Split{set.Train, set.Test} {
		index.write([]string{`,"Train":`, `,"Test":`}[k], packSplit{Classes: s.Classes, Validation: s.validation, QueryImages: s.QueryImages, Count: len(s.Images)}, true)
		index.write(`,"Images":[`, nil, false)
		for i, im := range images[:len(s.Images)] {
			entry := packed{Image: s.Images[i], Width: int(im.width), Height: int(im.height), CRC: im.crc, SHA256: hex.EncodeToString(im.sha256[:])}
			if w.Encoded {
				entry.Offset, entry.Bytes = im.offset, im.length
			}
			index.write(","[:min(i, 1)], entry, false)
		}
		index.write("]}", nil, false)
		images = images[len(s.Images):]
	}
	index.write("}\n", nil, false)
	return index.err
}

// writeSynced makes a file that outlasts a power cut.
func writeSynced(file string, write func(io.Writer) error) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(f, 1<<20)
	err = write(out)
	return errors.Join(err, out.Flush(), f.Sync(), f.Close())
}

// inText returns the split with names that JSON can hold.
func (s *Split) inText() *Split {
	out := *s
	out.Images = slices.Clone(s.Images)
	out.Classes = inText(s.Classes)
	for i := range out.Images {
		out.Images[i].Path = disk.Text(out.Images[i].Path)
	}
	return &out
}

// packedPixels drops the alpha of an image without padding.
func packedPixels(img *image.RGBA) []byte {
	pix := make([]byte, 0, len(img.Pix)/4*3)
	for src := img.Pix; len(src) >= 4; src = src[4:] {
		pix = append(pix, src[0], src[1], src[2])
	}
	return pix
}

// decoderVersion names what decodes the split's files.
func (s *Split) decoderVersion() string {
	if s.decoder.turbo != nil {
		return s.decoder.turbo.Path
	}
	return runtime.Version()
}
