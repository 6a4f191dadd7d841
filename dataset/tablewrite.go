package dataset

import (
	"path/filepath"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A standard column is one whose name has a documented meaning, such as path, label or camera. The other columns are those of the set's
// own table, apart from the path, the label, the split and the box. A row's cells() has their Names and the row's values, or is nil.
// An imageRef is a row, as a split and an index in it, and a pass is a list of rows.

// Table returns the set as a table (LayoutTable) with absolute paths. r is the set's report from Verify, and the images that it calls
// missing or unreadable are dropped. The table has the rows without a label, and the other columns of the set's own table.
//
// Labelled images that are in no split are dropped too, since a run on the new table would use them. Those that are marked in the column
// left_out stay, because that mark still keeps them out. The result is CSV, such as:
//
//	path,label,split,colour
//	/data/shop/chair/1.jpg,chair,train,red
func (s *Set) Table(r *Report) ([]byte, error) {
	if s.Layout == LayoutPack {
		return nil, errPackHasNoFiles(s.Root)
	}
	set, err := s.withAllRows() // The result has all columns, and the rows of neither split in Rest.
	if err != nil {
		return nil, err
	}
	rows := set.rows()
	// A set that comes from one table keeps the order of its lines. Super classes are numbered in that order, and batches depend on that.
	// Order has, for each line, the index of its row in rows.
	if order := set.Order(); set.oneTable && order != nil {
		rows = pick(rows, order)
	}
	faultyPaths := map[*Split]map[string]bool{set.Train: r.Train.faulty(), set.Test: r.Test.faulty(), set.Rest: r.Rest.faulty()}
	rows = slices.DeleteFunc(rows, func(row imageRef) bool {
		if faultyPaths[row.split][row.image().Path] {
			return true
		}
		isInNoSplit := row.split.parts != nil // Only the images beside the two splits have a list of their parts.
		return isInNoSplit && row.label() != "" && !row.isLeftOut()
	})
	header := newTableHeader(rows)
	lines := [][]string{header.names}
	for _, row := range rows {
		file, err := filepath.Abs(row.split.File(row.index))
		if err != nil {
			return nil, err
		}
		part := set.Part(row.split, row.index)
		if set.Halved && row.split != set.Rest {
			part = "" // The set has no splits of its own.
		}
		lines = append(lines, header.linesOfRow(row, disk.Text(file), part)...) // Text percent-encodes bytes that are not UTF-8.
	}
	return usertext.CSV(lines)
}

// errPackHasNoFiles returns the error for a pack that is to be listed in a table.
func errPackHasNoFiles(path string) error {
	return errprefix.Dataset.Errorf("%s is a pack, whose images have no files that a table could name; give the folder that it was made from", path)
}

// faulty returns the paths of the images that cannot be used.
func (s *SplitReport) faulty() map[string]bool {
	paths := map[string]bool{}
	for _, path := range s.Missing {
		paths[path] = true
	}
	for _, f := range s.Unreadable {
		paths[f.Path] = true
	}
	return paths
}

// boxColumns returns the standard names of a bounding box's columns: x_1, y_1, x_2 and y_2.
func boxColumns() []string { return columns.BoxColumns[0].Names[:] }

// tableHeader is the header of a table that is being written, with the index of each column.
type tableHeader struct {
	names    []string
	standard map[string]int // index of each column with a documented name, such as path or camera
	others   map[string]int // index of each other column, by its name in the original table
}

// newTableHeader returns the header for some rows: path, label and split, then the fields of Image that the rows use, and then the
// other columns of their original table.
func newTableHeader(rows pass) *tableHeader {
	h := &tableHeader{standard: map[string]int{}, others: map[string]int{}}
	others := otherNamesOf(rows)
	anyImage := func(has func(Image) bool) bool {
		return slices.ContainsFunc(rows, func(row imageRef) bool { return has(row.image()) })
	}
	// recognised says how the other columns would be understood when the table is opened: Has tells whether one gets a standard meaning,
	// and Box has the indices of those that would be read as a box. It is found for a header in which they follow the leading columns, so
	// its indices count these too. NoColumn keeps any of them from being taken for the label.
	leading := []string{columns.Path, columns.Label}
	recognised := columns.Naming{Label: columns.Label}.Find(slices.Concat(leading, others), columns.NoColumn)
	h.addStandard(columns.Path, columns.Label, columns.Split)
	if anyImage(func(im Image) bool { return im.Camera > 0 || !im.Box.Empty() }) {
		h.addStandard(columns.Camera)
		h.addStandard(boxColumns()...)
	}
	if anyImage(func(im Image) bool { return im.Group > 0 }) {
		h.addStandard(columns.Group)
	}
	// If one of the other columns will be read as the super class, the table needs no such column of its own.
	if anyImage(func(im Image) bool { return im.Super > 0 }) && !recognised.Has(columns.Super) {
		h.addStandard(columns.Super)
	}
	for k, name := range others {
		isBox := slices.Contains(recognised.Box, len(leading)+k)
		h.addOther(name, isBox, others)
	}
	return h
}

// otherNamesOf returns the names of the other columns of some rows, in the order in which they occur.
func otherNamesOf(rows pass) (names []string) {
	var last []string // the names of the previous row, which most rows repeat
	for _, row := range rows {
		cells := row.cells()
		if cells == nil || slices.Equal(cells.Names, last) {
			continue
		}
		last = cells.Names
		for _, name := range last {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// addStandard appends standard columns to the header.
func (h *tableHeader) addStandard(names ...string) {
	for _, name := range names {
		h.standard[name] = len(h.names)
		h.names = append(h.names, name)
	}
}

// addOther adds one of the other columns. A camera or group column replaces the standard one, so that the original text is written
// and not a number. A column that a reader would mistake for a standard column, or for a box, gets the suffix _1.
// others has the names of all other columns.
func (h *tableHeader) addOther(name string, isBox bool, others []string) {
	key := columns.Key(name) // the name in its normal form
	index, isStandard := h.standard[key]
	isCameraOrGroup := isStandard && (key == columns.Camera || key == columns.Group)
	if isCameraOrGroup && h.names[index] == key { // No earlier column has replaced the standard one under another spelling.
		h.names[index] = name
		h.others[name] = index
		return
	}
	newName := name
	if isStandard || isBox {
		isTaken := func(candidate string) bool {
			_, isStandardColumn := h.standard[columns.Key(candidate)]
			return isStandardColumn || slices.Contains(others, candidate) || slices.Contains(boxColumns(), columns.Key(candidate))
		}
		newName += "_1"
		for isTaken(newName) {
			newName += "_1"
		}
	}
	h.others[name] = len(h.names)
	h.names = append(h.names, newName)
}

// linesOfRow returns the output lines of a row: one for each line that lists the image in its original table, or else a single line.
// file is the image's absolute path, and part the value of the column split.
func (h *tableHeader) linesOfRow(row imageRef, file, part string) [][]string {
	im := row.image()
	line := make([]string, len(h.names))
	// The first three columns are always the path, the label and the split.
	copy(line, []string{file, disk.Text(row.label()), part})
	for name, number := range map[string]int{columns.Camera: im.Camera, columns.Group: im.Group, columns.Super: im.Super} {
		if index, has := h.standard[name]; has && number > 0 {
			line[index] = strconv.Itoa(number)
		}
	}
	if !im.Box.Empty() {
		for k, v := range []int{im.Box.Min.X, im.Box.Min.Y, im.Box.Max.X, im.Box.Max.Y} {
			line[h.standard[boxColumns()[k]]] = strconv.Itoa(v)
		}
	}
	cells := row.cells()
	if cells == nil {
		return [][]string{line}
	}
	var lines [][]string
	// The original text of a camera or a group overwrites its number here, if addOther has given both the same column.
	for _, values := range cells.Lines() {
		for k, name := range cells.Names {
			line[h.others[name]] = values[k]
		}
		lines = append(lines, slices.Clone(line))
	}
	return lines
}
