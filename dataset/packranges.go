package dataset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// writeInRanges writes a pack whose parts are ranges of its rows. Every task has opened the set. A part is here one file of the
// pack, and a task one of the processes that write them. trainable is false for a pack that can only be embedded.
func (c packContents) writeInRanges(ctx context.Context, dir string) (trainable bool, err error) {
	all := c.set.rows()
	order := c.rangeOrder(all)
	// ranges has, for each part, the indices of its rows in all. present follows the same order, one part after the other.
	ranges := slices.Collect(slices.Chunk(order, packfile.RowsPerPart(len(order))))
	id, present, err := c.identify(ctx, pick(all, order))
	if err != nil {
		return false, err
	}
	write := func(ctx context.Context, part int, out io.Writer) (*packfile.PartIndex, error) {
		w := newPackWriter(c, pick(all, ranges[part]))
		// Progress is reported in parts, not in images.
		w.Progress = nil
		// All ranges but the last are as long as the first.
		w.present = present[part*len(ranges[0]):]
		givenOrder := span(len(w.rows)) // 0, 1, 2 and so on, since the rows are in their final order already
		if err := w.writeImages(ctx, out, givenOrder); err != nil {
			return nil, err
		}
		partIndex := &packfile.PartIndex{Images: w.images, Bytes: w.size}
		return partIndex, appendThumbnails(partIndex, out, w.thumbnails)
	}
	index := func(parts []*packfile.PartIndex) (packContents, error) { return c.withImagesOf(parts, ranges) }
	finish := func(ctx context.Context, finished packfile.FinishedParts) error {
		return indexParts(ctx, finished, index)
	}
	// id identifies what determines the parts, and options what else determines the pack's index.
	pack := partedPack{numParts: len(ranges), id: id, options: c.hashOfRows(), write: write, finish: finish}
	return pack.do(ctx, dir, c.PackOptions)
}

// rangeOrder returns the indices of all rows in the order in which the parts store them. That is storageOrder, unless the source is
// read faster in another order, as Parquet files are.
func (c packContents) rangeOrder(all pass) []int {
	byClass := c.storageOrder()
	// A pass is a list of images. Its batches have the positions in that list, in the order in which they are best read.
	sortedRows := pass(pick(all, byClass))
	readingOrder := slices.Concat(sortedRows.batches()...)
	// pick turns these positions back into indices in all.
	return pick(byClass, readingOrder)
}

// withImagesOf returns the contents with the images that the finished parts have stored. ranges has the rows of each part.
func (c packContents) withImagesOf(parts []*packfile.PartIndex, ranges [][]int) (packContents, error) {
	c.images = make([]packfile.Stored, c.set.countRows())
	for k, x := range parts {
		if len(x.Images) != len(ranges[k]) {
			return c, fmt.Errorf("part %d has %d of %d images; delete it, and repeat the command", k, len(x.Images), len(ranges[k]))
		}
		for i, row := range ranges[k] {
			c.images[row] = x.Images[i]
		}
	}
	c.corrections = c.set.Corrections()
	// A finished part records only that an image is unusable, and not why. Had this command met the image, it would have failed then.
	return c, c.checkUsable(func(int) error { return errors.New("an earlier command has skipped it") })
}

// identify returns a hash of everything that determines the stored bytes of the rows, and which rows have their files. It reads no
// image: a file counts as unchanged while its size and modification time are the same.
func (c packContents) identify(ctx context.Context, rows pass) (id string, present []bool, err error) {
	present = make([]bool, len(rows))
	rowHashes := make([][sha256.Size]byte, len(rows))
	countFound := progress.Begin(ctx, "files found", len(rows))
	err = parallel.Each(ctx, statWorkers, len(rows), func(k int) error {
		defer countFound(1)
		im, version := rows[k].image(), rows[k].version()
		present[k] = version != ""
		rowHashes[k] = sha256.Sum256(fmt.Append(nil, im.Path, im.Box, version))
		return nil
	})
	h := sha256.New()
	if !c.Encoded {
		fmt.Fprintln(h, c.set.Train.decoder.delivery, packfile.StoreVersion)
	}
	for _, rowHash := range rowHashes {
		h.Write(rowHash[:])
	}
	return fmt.Sprintf("rows %x", h.Sum(nil)), present, err
}

// version returns a text that changes when the contents of the row's file change. It is empty if the file is missing.
func (r imageRef) version() string {
	// A row of a combined set refers to an image of one of the original sets.
	r = r.original()
	// An image that is no file of its own, such as one in a pack, has the hash of its contents as its version.
	if _, isFile := r.split.source().(fileTree); !isFile {
		sum, _ := r.split.source().sum(r.split, r.index) // Reading the image meets the error, too.
		return string(sum[:])
	}
	// For a file in an archive, info is that of the archive.
	_, _, info, err := archive.Holder(r.split.File(r.index))
	if err != nil {
		return ""
	}
	return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
}

// hashOfRows returns a hash of what the pack's index says of the rows, apart from where their images are stored.
func (c packContents) hashOfRows() string {
	h := sha256.New()
	fmt.Fprintln(h, c.set.Halved, c.set.refusal != nil)
	// The records are hashed with empty entries for the stored images, which are not known yet. c is a copy.
	c.images = make([]packfile.Stored, c.set.countRows())
	_ = packfile.EncodeRecords(h, c.splitRows()) // Writing to a hash cannot fail.
	_ = packfile.EncodeColumns(h, c.set.rows().packRows())
	return string(h.Sum(nil))
}

// checkUsable fails if a row has no image, shown by a width of 0, and may not be left out. why returns the reason for a row.
func (c packContents) checkUsable(why func(row int) error) error {
	var faulty []int
	rows := c.set.rows()
	for k, row := range rows {
		if c.images[k].Width == 0 && !c.mayOmit(row.split) {
			faulty = append(faulty, k)
		}
	}
	if len(faulty) == 0 {
		return nil
	}
	first := rows[faulty[0]]
	return errUnusable(first.split.File(first.index), why(faulty[0]), len(faulty))
}

// errUnusable returns the error for a number of unusable images. It names the first, whose file and reason are given.
func errUnusable(file string, why error, images int) error {
	err := &FileError{File: file, Broken: true, Err: why}
	if images == 1 {
		return err
	}
	return fmt.Errorf("%w; %s cannot be read either", err, phrase.Count(images-1, "more image", "more images"))
}
