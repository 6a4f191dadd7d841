package dataset

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Each row of a set is an image of Train, Test or Rest, with its class, its part, its line in the table and its other cells.
// Whatever copies or checks a set calls Set.withAllRows, and goes through Set.rows. That returns a pass, a list with an imageRef
// (a split and an index in it) for each row. A set is derived if it was made from another, its parent, as by HoldOut or Divide.

// withAllRows returns the set with all its rows and columns. Its Rest is not nil. It shares the files of s, and reads no image.
// A set that was divided has only the images of its splits. The set and its splits are shallow copies, so s does not change.
func (s *Set) withAllRows() (*Set, error) {
	out, train, test := *s, *s.Train, *s.Test
	out.Train = &train
	out.Test = &test
	// Rows that belong to neither split are in s.Rest if OpenImages has opened the set, and in s.asideRows if Open has.
	rest := s.Rest
	if s.parent == nil {
		rest = cmp.Or(rest, s.asideRows)
	} else {
		// readCells is the function by which loadCells reads the cells on demand. These do not fit the splits of a derived set.
		out.readCells = nil
	}
	// Rest always gets the decoder of Train, so that it delivers the same kind of pixels. An empty Rest also gets its source (origin).
	empty := &Split{Root: train.Root, origin: train.origin}
	restCopy := *cmp.Or(rest, empty)
	restCopy.decoder = train.decoder
	out.Rest = &restCopy
	return &out, out.loadCells()
}

// splits returns Train, Test and, if there is one, Rest.
func (s *Set) splits() []*Split {
	return slices.DeleteFunc([]*Split{s.Train, s.Test, s.Rest}, func(split *Split) bool { return split == nil })
}

// rows returns the images of all splits.
func (s *Set) rows() pass { return everyImage(s.splits()...) }

func (s *Set) countRows() (n int) {
	for _, split := range s.splits() {
		n += len(split.Images)
	}
	return n
}

func (r imageRef) image() Image { return r.split.Images[r.index] }

// label returns the name of the row's class, which is empty if it has none.
func (r imageRef) label() string {
	if r.image().Class == noClass {
		return ""
	}
	return r.split.Classes[r.image().Class]
}

// cells returns the other cells of the row, or nil.
func (r imageRef) cells() *rows.Cells { return element(r.split.cells, r.index) }

// line returns the number of the row in its table or shards, from 1, or 0 if that is not known.
func (r imageRef) line() int { return element(r.split.lines, r.index) }

// element returns list[i], or the zero value if i is out of range.
func element[T any](list []T, i int) (value T) {
	if i >= 0 && i < len(list) {
		return list[i]
	}
	return value
}

// Order returns, for each row of the table or shards that OpenImages opened, the index of its image in Pool followed by Rest.
// Pool has the images of Train and Test. Order returns nil for other sets.
func (s *Set) Order() []int {
	// The lines are unknown for a derived set, for one whose cells have not been loaded yet, and for one without a table or shards.
	hasLines := func(split *Split) bool { return split.lines != nil }
	if s.parent != nil || s.readCells != nil || !slices.ContainsFunc(s.splits(), hasLines) {
		return nil
	}
	return s.byLine()
}

// byLine returns the indices into Set.rows in the order of their lines. In a set that combines datasets, an image may be in two parts
// with the same line, and then counts once.
func (s *Set) byLine() []int {
	all := s.rows()
	order := span(len(all))
	slices.SortStableFunc(order, func(a, b int) int {
		// The line 0 wraps around to the largest number, so rows without a line come last.
		return cmp.Compare(uint(all[a].line()-1), uint(all[b].line()-1))
	})
	// s.datasets has the names of the combined datasets, and is nil for a single one.
	return slices.CompactFunc(order, func(a, b int) bool {
		return s.datasets != nil && all[a].line() == all[b].line() && all[a].image() == all[b].image()
	})
}

// span returns the numbers from 0 to n-1.
func span(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}

// isTrainable reports whether Open could have returned a set: it has both splits, and each of their images has a label and a part.
func (s *Set) isTrainable() bool {
	for _, split := range []*Split{s.Train, s.Test} {
		lacksImages := len(split.Images) <= split.QueryImages // The split is empty, or has queries without a gallery.
		lacksLabels := slices.Contains(split.Classes, "")
		if lacksImages || split.rowsWithoutPart > 0 || lacksLabels {
			return false
		}
	}
	return s.refusal == nil // refusal is the error, if any, with which Open refuses the set.
}

// keepRows returns a split of the images with the ascending indices kept. Unlike Select, it keeps their cells, lines and parts, and
// the counts of queries and validation classes. Classes that have no image left are dropped.
func (s *Split) keepRows(kept []int) *Split {
	out := s.Select(kept)
	out.poolIndices = nil // Select records where each image lies in Set.Pool, but the result stands for itself.
	out.cells, out.lines, out.parts = pick(s.cells, kept), pick(s.lines, kept), pick(s.parts, kept)
	// countKeptBefore counts the kept images whose old index is less than end.
	countKeptBefore := func(end int) int {
		n, _ := slices.BinarySearch(kept, end)
		return n
	}
	// Queries and unlabelled training images are at the start of a split, and rows without a part are at its end.
	out.QueryImages = countKeptBefore(s.QueryImages)
	out.unlabelledForTraining = countKeptBefore(s.unlabelledForTraining)
	out.rowsWithoutPart = len(kept) - countKeptBefore(len(s.Images)-s.rowsWithoutPart)
	// The validation classes are the last ones. Select has numbered the classes anew, in the same order, so the new validation classes
	// reach from the lowest one that is left to the end.
	for newIndex, oldIndex := range kept {
		if s.validates(s.Images[oldIndex].Class) {
			out.validationClasses = max(out.validationClasses, len(out.Classes)-out.Images[newIndex].Class)
		}
	}
	return out
}

// pick returns the elements of list at the given indices, or nil if list is nil.
func pick[T any](list []T, indices []int) (picked []T) {
	if list == nil {
		return nil
	}
	for _, i := range indices {
		picked = append(picked, element(list, i))
	}
	return picked
}

// folders returns the root folders of Train, Test and Rest, relative to the deepest folder that holds all three and the set's root.
func (s *Set) folders() (relative [3]string) {
	if s.Layout == LayoutPack {
		return s.packedFolders // A pack records the folders of the files that it was made from.
	}
	// CommonFolder works on the paths of images, so each folder is represented by an imaginary file in it.
	items := []rows.Row{{Path: filepath.Join(listing.Absolute(s.Root), "x")}}
	for _, split := range s.splits() {
		items = append(items, rows.Row{Path: filepath.Join(listing.Absolute(split.Root), "x")})
	}
	// CommonFolder rewrites the paths in items to be relative to their common folder. items[0] is the set's root, which is not returned.
	s.tree.CommonFolder(items, "/")
	for k, it := range items[1:] {
		relative[k] = filepath.ToSlash(filepath.Dir(it.Path))
	}
	return relative
}

// Columns returns the text of image i in the other columns of its table, by their names: all columns but those of the path, the label,
// the split and the bounding box. Only the splits of OpenImages have them. It is nil for an image that no table lists.
// If several lines have the image and differ in a column, its text is a JSON array with the value of each line.
func (s *Split) Columns(i int) map[string]string {
	row := element(s.cells, i)
	if row == nil {
		return nil
	}
	columns := make(map[string]string, len(row.Names))
	for k, name := range row.Names {
		columns[name] = row.Text(k)
	}
	return columns
}
