package dataset

import (
	"cmp"
	"iter"
	"path"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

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
			row.Stored = element(images, i)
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
	images := c.images
	for k, s := range c.set.splits() {
		all[k] = s.splitRows(images)
		images = images[len(s.Images):]
	}
	return all
}

// byOffset returns the rows as packfile.PiecesFile has them: sorted by the offsets of their images, and with the folder of their
// split as a prefix of their paths.
func (c packContents) byOffset(folders [3]string) iter.Seq[packfile.Row] {
	// byLine has the indices of the rows in the order of their table's lines, and a row's place is its position in that order.
	// twins has the parts of the test images of a combined set, where an image that is both query and gallery has the part test.
	rows, splits := c.set.rows(), c.set.splits()
	byLine := c.set.byLine()
	twins := c.set.twinParts()
	places := span(len(byLine))
	slices.SortStableFunc(places, func(a, b int) int { return cmp.Compare(c.images[byLine[a]].Offset, c.images[byLine[b]].Offset) })
	return mapped(slices.Values(places), func(place int) packfile.Row {
		ref := rows[byLine[place]]
		row := ref.withCells()
		row.Path = path.Join(folders[slices.Index(splits, ref.split)], row.Path)
		row.Label = ref.label()
		row.Place = place
		row.Stored = c.images[byLine[place]]
		if ref.split != c.set.Rest {
			row.Part = c.set.Part(ref.split, ref.index)
		}
		if ref.split == c.set.Test && twins != nil {
			row.Part = twins[ref.index]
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
