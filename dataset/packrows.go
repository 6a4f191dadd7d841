package dataset

import (
	"cmp"
	"iter"
	"path"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// This file converts the rows of a Set to packfile.Row, the form in which a pack's index files are written. An imageRef is one row: a
// split and an index into its images. A pass is a list of them. A row's line is its number in the dataset's table or shards, and a
// packfile.Stored says where its image lies in the pack.

// packRow returns what the split knows of a row, without its cells.
func (r imageRef) packRow() packfile.Row {
	return packfile.Row{Image: packfile.Image(r.image()), Part: element(r.split.parts, r.index), Line: r.line()}
}

// withCells is packRow with the cells.
func (r imageRef) withCells() packfile.Row {
	row := r.packRow()
	row.Cells = packfile.EncodeCells(r.cells())
	return row
}

// packRows yields the rows with their cells, in the form that package packfile encodes.
func (p pass) packRows() iter.Seq[packfile.Row] {
	return mapped(slices.Values(p), imageRef.withCells)
}

// splitRows returns the split in the form that package packfile encodes. images has the stored image of each row, or is nil.
func (s *Split) splitRows(images []packfile.Stored) packfile.SplitRows {
	rows := func(yield func(packfile.Row) bool) {
		for i := range s.Images {
			row := imageRef{s, i}.packRow()
			row.Stored = element(images, i) // zero if images is nil
			if !yield(row) {
				return
			}
		}
	}
	return packfile.SplitRows{
		Classes: slices.Values(s.Classes), Rows: rows, ClassCount: len(s.Classes), RowCount: len(s.Images),
		Validation: s.validationClasses, Queries: s.QueryImages, Partless: s.rowsWithoutPart, Trainable: s.unlabelledForTraining,
	}
}

// splitRows returns Train, Test and Rest in the form that package packfile encodes.
func (c packContents) splitRows() (all [3]packfile.SplitRows) {
	images := c.images // These are in the order of the splits, and each split takes its own off the front.
	for k, s := range c.set.splits() {
		all[k] = s.splitRows(images)
		images = images[len(s.Images):]
	}
	return all
}

// byOffset returns the rows as packfile.PiecesFile has them: sorted by the offsets of their images, and with the folder of their
// split as a prefix of their paths. folders has those of Train, Test and Rest.
func (c packContents) byOffset(folders [3]string) iter.Seq[packfile.Row] {
	rows, splits := c.set.rows(), c.set.splits()
	// A row's place is its position when the rows are sorted by line. indexAt maps a place to the row's index in rows and in c.images.
	indexAt := c.set.byLine()
	// combinedTestParts is nil unless the set combines several datasets. It then has the part of each test image, which is "test" for
	// an image that is both a query and in the gallery.
	combinedTestParts := c.set.twinParts()
	storedAt := func(place int) packfile.Stored { return c.images[indexAt[place]] }
	places := span(len(indexAt)) // 0, 1, 2 and so on, until they are sorted
	slices.SortStableFunc(places, func(a, b int) int { return cmp.Compare(storedAt(a).Offset, storedAt(b).Offset) })
	return mapped(slices.Values(places), func(place int) packfile.Row {
		ref := rows[indexAt[place]]
		row := ref.withCells()
		row.Path = path.Join(folders[slices.Index(splits, ref.split)], row.Path)
		row.Label = ref.label()
		row.Place = place
		row.Stored = storedAt(place)
		// A row of Rest keeps the part that packRow has given it. The others get the part that they have in the set.
		if ref.split != c.set.Rest {
			row.Part = c.set.Part(ref.split, ref.index)
		}
		if ref.split == c.set.Test && combinedTestParts != nil {
			row.Part = combinedTestParts[ref.index]
		}
		return row
	})
}

// mapped yields the result of convert for each value.
func mapped[From, To any](values iter.Seq[From], convert func(From) To) iter.Seq[To] {
	return func(yield func(To) bool) {
		values(func(value From) bool { return yield(convert(value)) })
	}
}
