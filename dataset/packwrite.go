package dataset

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"image"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// PackOptions say how Pack makes a pack.
type PackOptions struct {
	Delivery                       // what a recipe that is to use the pack says
	Threads  int                   // images decoded at a time; 0 means all cores
	Progress func(done, total int) // may be nil; called by one goroutine at a time
}

// Pack decodes and resizes every image of a set once and writes the pixels to dir, from which
// OpenPack and Open deliver them with the same bits as the files would under the same Delivery. The
// pack is a function of the files, the options and, through the decoder, of the Go release or the
// library's version; neither the number of threads nor the time leaves a trace.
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
	set, err := set.With(opt.Delivery)
	if err != nil {
		return err
	}
	if bucket.Is(dir) {
		return packToStore(ctx, dir, set, opt)
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("dataset: pack: %s already exists; remove it or give another folder", dir)
	}
	if err := writeFolder(dir, func(temp string) error { return writePack(ctx, temp, set, opt) }); err != nil {
		return fmt.Errorf("dataset: pack %s: %w", set.Root, err)
	}
	return disk.Sync(filepath.Dir(filepath.Clean(dir)))
}

// writePack writes the two files of a pack.
func writePack(ctx context.Context, temp string, set *Set, opt PackOptions) error {
	d := opt.of(set.Layout)
	text := *set
	text.Train, text.Test = set.Train.inText(), set.Test.inText()
	x := packIndex{
		Version: packVersion, Name: set.Name, Digest: text.Digest(), Layout: set.Layout, Store: d.Store, Decoder: d.Decoder, ExifRotation: d.ExifRotation,
		DecoderVersion: set.Train.decoderVersion(), Resampling: storeVersion, Corrections: set.Corrections(), Halved: set.Halved,
	}
	if !slices.ContainsFunc(set.Train.Images, Image.annotated) && !slices.ContainsFunc(set.Test.Images, Image.annotated) {
		x.Version = 1 // which earlier releases read, too
	}
	total, done := len(set.Train.Images)+len(set.Test.Images), 0
	tell := func() {
		done++
		if opt.Progress != nil {
			opt.Progress(done, total)
		}
	}
	err := writeSynced(filepath.Join(temp, packAbout), func(about io.Writer) error {
		return writeSynced(filepath.Join(temp, packPixels), func(out io.Writer) error {
			index := &indexWriter{out: about}
			index.write("", x, true)
			index.write(`,"Train":`, nil, false)
			if err := set.Train.packTo(ctx, out, index, text.Train, opt.Threads, tell); err != nil {
				return err
			}
			index.write(`,"Test":`, nil, false)
			err := set.Test.packTo(ctx, out, index, text.Test, opt.Threads, tell)
			index.write("}\n", nil, false)
			return cmp.Or(err, index.err)
		})
	})
	if err != nil {
		return err
	}
	return disk.Sync(temp)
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

// packTo writes the pixels of all images in order, and their part of the index with the names of text. Threads of them are
// decoded at a time, 0 for all cores.
func (s *Split) packTo(ctx context.Context, out io.Writer, index *indexWriter, text *Split, threads int, tell func()) error {
	if threads <= 0 {
		threads = runtime.GOMAXPROCS(0)
	}
	index.write("", packSplit{Classes: text.Classes, Validation: s.validation, QueryImages: s.QueryImages, Count: len(s.Images)}, true)
	index.write(`,"Images":[`, nil, false)
	pix := make([][]byte, 8*threads) // few enough for the memory, and enough to keep all threads busy
	entries, separator := make([]packed, len(pix)), ""
	for lo := 0; lo < len(s.Images) && index.err == nil; lo += len(pix) {
		part := pix[:min(len(pix), len(s.Images)-lo)]
		err := parallel.Each(ctx, threads, len(part), func(i int) error {
			img, data, err := s.decodeFile(lo + i)
			if err != nil {
				return err
			}
			part[i] = packedPixels(img)
			entries[i] = packed{Image: text.Images[lo+i], Width: img.Rect.Dx(), Height: img.Rect.Dy(), CRC: checksum(part[i]), SHA256: hexSum(data)}
			return nil
		})
		if err != nil {
			return err
		}
		for i, b := range part {
			if _, err := out.Write(b); err != nil {
				return err
			}
			index.write(separator, entries[i], false)
			separator = ","
			tell()
		}
	}
	index.write("]}", nil, false)
	return index.err
}

// inText returns the split with names that JSON can hold.
func (s *Split) inText() *Split {
	out := *s
	out.Images, out.Classes = slices.Clone(s.Images), slices.Clone(s.Classes)
	for i := range out.Images {
		out.Images[i].Path = disk.Text(out.Images[i].Path)
	}
	for i := range out.Classes {
		out.Classes[i] = disk.Text(out.Classes[i])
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
