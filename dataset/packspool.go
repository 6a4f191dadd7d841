package dataset

import (
	"context"
	"errors"
	"os"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/storage/scratch"
)

// spool is a temporary file with the stored bytes of all images of a pack, in no particular order. A pack is sorted by class,
// and a spool lets Parquet files with a slow codec be read in their own order all the same.
type spool struct {
	file    *os.File
	offsets []int64 // offset of each image in the file
}

// fillSpool loads all images into a spool in dir, if reading them by class would be slow. It then also fills w.images with the
// entries of the pack's index. Otherwise w.spool stays nil.
func (w *packWriter) fillSpool(ctx context.Context, dir string) (err error) {
	images := w.rows
	tree, _ := w.set.Train.source().(fileTree) // Another source, such as a pack, gives the zero tree.
	// SlowCodec knows only the Parquet files that are open. Planning the pass opens them, also those that a table only points into.
	images.batches()
	if tree.SlowCodec() == "" {
		return nil
	}
	file, err := os.CreateTemp(dir, "spool-")
	if err != nil {
		return err
	}
	w.spool = &spool{file: file, offsets: make([]int64, len(images))}
	var end atomic.Int64
	return images.readEach(ctx, w.threads(), wantBytes, func(image int) error {
		data, entry, err := w.loadFromSet(image)
		if err != nil {
			return err
		}
		// Each image reserves the next bytes of the file.
		offset := end.Add(entry.Bytes()) - entry.Bytes()
		w.images[image] = entry
		w.spool.offsets[image] = offset
		w.countLoaded()
		_, err = scratch.Writer{File: file}.WriteAt(data, offset)
		return err
	})
}

// read returns the n stored bytes of an image.
func (s *spool) read(image int, n int64) ([]byte, error) {
	data := make([]byte, n)
	_, err := s.file.ReadAt(data, s.offsets[image])
	return data, err
}

// remove deletes the spool, which may be nil.
func (s *spool) remove() error {
	if s == nil {
		return nil
	}
	return errors.Join(s.file.Close(), os.Remove(s.file.Name()))
}
