package dataset

import (
	"slices"

	"github.com/metrixml/metrix/dataset/internal/columns"
)

// Rows with yes in the column left_out are neither trained on nor scored. Open leaves them out. OpenImages keeps them, so they
// are embedded.

// LeavesOut reports whether column is the column left_out and any of an image's cells in it says yes.
func LeavesOut(column string, cells ...string) bool {
	return isLeftOutColumn(column) && slices.ContainsFunc(cells, columns.IsTrue)
}

// WithoutLeftOut returns a set from OpenImages without the rows that are marked in the column left_out. It shares the files of s.
func (s *Set) WithoutLeftOut() *Set {
	out := *s
	for _, split := range []**Split{&out.Train, &out.Test, &out.Rest} {
		all := *split
		if all == nil {
			continue
		}
		kept := slices.DeleteFunc(span(len(all.Images)), func(i int) bool { return imageRef{all, i}.isLeftOut() })
		if len(kept) < len(all.Images) {
			*split = all.keepRows(kept)
		}
	}
	return &out
}

func isLeftOutColumn(name string) bool { return columns.Key(name) == columns.LeftOut }

// isLeftOut reports whether the image has yes in the column left_out. A table may list an image on several lines, and one yes suffices.
func (r imageRef) isLeftOut() bool {
	cells := r.cells()
	if cells == nil {
		return false
	}
	column := slices.IndexFunc(cells.Names, isLeftOutColumn)
	saysYes := func(tableLine []string) bool { return columns.IsTrue(tableLine[column]) }
	return column >= 0 && slices.ContainsFunc(cells.Lines(), saysYes)
}
