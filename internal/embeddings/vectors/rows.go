package vectors

import (
	"encoding/json"
	"fmt"
	"image"
	"maps"
	"path/filepath"
	"slices"
)

// This file reads and adds single rows of a Table, which describes the images of an index but does not hold their vectors. A Table
// stores its rows column by column. Paths, Labels and Splits always have an entry for each row. Contents and Boxes have one for each
// row, or are empty. Columns has the further columns of the dataset's own table, by name. The other fields are the header.

// Box is the region of an image file that a row stands for: left, top, right and bottom, in pixels of the upright image. The zero
// Box is the whole image.
type Box [4]int

// BoxOf converts a rectangle, which is empty for the whole file.
func BoxOf(r image.Rectangle) Box {
	if r.Empty() {
		return Box{}
	}
	return Box{r.Min.X, r.Min.Y, r.Max.X, r.Max.Y}
}

// MarshalJSON writes null for the whole file.
func (b Box) MarshalJSON() ([]byte, error) {
	if b == (Box{}) {
		return []byte("null"), nil
	}
	return json.Marshal([4]int(b))
}

// Box returns the region of its file that row i stands for. It is empty for the whole image.
func (t *Table) Box(i int) image.Rectangle {
	if len(t.Boxes) == 0 {
		return image.Rectangle{}
	}
	b := t.Boxes[i]
	return image.Rect(b[0], b[1], b[2], b[3])
}

// Place is the absolute path of image i. Unlike Paths[i], it does not depend on which of the image's parent folders is the Root.
func (t *Table) Place(i int) string { return filepath.Join(t.Root, filepath.FromSlash(t.Paths[i])) }

// RowID identifies a row by its absolute path and its box, so that rows of different tables can be matched.
type RowID struct {
	Place string          // the absolute path of the file
	Box   image.Rectangle // empty for the whole image
}

// ID identifies row i.
func (t *Table) ID(i int) RowID { return RowID{t.Place(i), t.Box(i)} }

// ColumnNames returns the sorted names of the further columns.
func (t *Table) ColumnNames() []string { return slices.Sorted(maps.Keys(t.Columns)) }

// Row is what a Table says of one image.
type Row struct {
	// Path is relative to the table's Root. Label is "" if the class is unknown. Split is train, test, query or gallery.
	Path, Label, Split string
	Content            Key // the hash of the image's contents; zero if it is unknown
	Box                Box
	Columns            map[string]string // the row's cell in each further column, by the column's name
}

// Row returns a copy of row i.
func (t *Table) Row(i int) Row {
	r := Row{Path: t.Paths[i], Label: t.Labels[i], Split: t.Splits[i], Content: t.content(i), Box: BoxOf(t.Box(i))}
	if len(t.Columns) > 0 {
		r.Columns = make(map[string]string, len(t.Columns))
	}
	for name, cells := range t.Columns {
		r.Columns[name] = cells[i]
	}
	return r
}

// content is the content hash of row i, or zero if the table has no hashes.
func (t *Table) content(i int) Key {
	if len(t.Contents) == 0 {
		return Key{}
	}
	return t.Contents[i]
}

// Append adds a row. If the new row or the earlier rows lack a column, their cells in it are empty. Columns may be renamed (see
// storedColumnName). The earlier rows must have their entries in Contents, since Append does not fill these in.
func (t *Table) Append(r Row) {
	index := t.Len()
	t.Paths = append(t.Paths, r.Path)
	t.Labels = append(t.Labels, r.Label)
	t.Splits = append(t.Splits, r.Split)
	t.Contents = append(t.Contents, r.Content)
	// Boxes stays nil until the first row that has a box. The earlier rows then get the zero Box.
	if t.Boxes == nil && r.Box != (Box{}) {
		t.Boxes = make([]Box, index, index+1)
	}
	if t.Boxes != nil {
		t.Boxes = append(t.Boxes, r.Box)
	}
	// Each existing column first gets an empty cell, which the next loop overwrites if the row has a value for it.
	for name, cells := range t.Columns {
		t.Columns[name] = append(cells, "")
	}
	for name, text := range r.Columns {
		name = storedColumnName(name, r.Columns)
		if t.Columns == nil {
			t.Columns = map[string][]string{}
		}
		if t.Columns[name] == nil {
			t.Columns[name] = make([]string, index+1)
		}
		t.Columns[name][index] = text
	}
}

// Conform gives a table exactly the named columns and, if boxes is set, a box for each row. New cells and boxes are empty.
// Boxes that the table already has are kept in any case.
func (t *Table) Conform(columns []string, boxes bool) {
	oldColumns := t.Columns
	t.Columns = map[string][]string{}
	for _, name := range columns {
		t.Columns[name] = oldColumns[name]
		if oldColumns[name] == nil {
			t.Columns[name] = make([]string, t.Len())
		}
	}
	if boxes && t.Boxes == nil {
		t.Boxes = make([]Box, t.Len())
	}
}

// Grow reserves memory for n more rows, except in Boxes and Columns.
func (t *Table) Grow(n int) {
	t.Paths = slices.Grow(t.Paths, n)
	t.Labels = slices.Grow(t.Labels, n)
	t.Splits = slices.Grow(t.Splits, n)
	t.Contents = slices.Grow(t.Contents, n)
}

// storedColumnName returns the name under which a further column is stored. A Parquet index has fixed columns for the path, label,
// split, embedding, content hash and box. The name of one of these gets the suffix _1, repeatedly while rowCells has such a column.
func storedColumnName(name string, rowCells map[string]string) string {
	for clashes := isFixedColumn(name); clashes; {
		name += "_1"
		_, clashes = rowCells[name]
	}
	return name
}

// withoutRows returns the table's header: the fields that apply to all rows.
func (t Table) withoutRows() Table {
	t.Paths = nil
	t.Labels = nil
	t.Splits = nil
	t.Contents = nil
	t.Boxes = nil
	t.Columns = nil
	return t
}

// check fails unless the table suits an index of n embeddings: n is above 0, the header identifies the model (Network), and each
// column has n entries. The "it" of its errors is the index.
func (t *Table) check(n int) error {
	if n < 1 || t.Network == "" {
		return fmt.Errorf("it has %d embeddings, of model %q", n, t.Network)
	}
	lengths := map[string]int{"paths": len(t.Paths), "labels": len(t.Labels), "splits": len(t.Splits)}
	if len(t.Contents) > 0 {
		lengths["contents"] = len(t.Contents)
	}
	if len(t.Boxes) > 0 {
		lengths["boxes"] = len(t.Boxes)
	}
	for name, cells := range t.Columns {
		lengths[fmt.Sprintf("columns[%q]", name)] = len(cells)
	}
	for _, name := range slices.Sorted(maps.Keys(lengths)) {
		if lengths[name] != n {
			return fmt.Errorf("it has %d embeddings, but %s has %d entries; keep the same rows in each list", n, name, lengths[name])
		}
	}
	return nil
}
