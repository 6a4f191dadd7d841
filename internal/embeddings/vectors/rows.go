package vectors

import (
	"encoding/json"
	"fmt"
	"image"
	"maps"
	"path/filepath"
	"slices"
)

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

// Place is the absolute path of image i as text, which stays the same when the root of a table moves up or down.
func (t *Table) Place(i int) string { return filepath.Join(t.Root, filepath.FromSlash(t.Paths[i])) }

// RowID identifies a row by its absolute path and its box, so that rows of different tables can be matched.
type RowID struct {
	Place string
	Box   image.Rectangle
}

// ID identifies row i.
func (t *Table) ID(i int) RowID { return RowID{t.Place(i), t.Box(i)} }

// ColumnNames lists the keys of Columns in order.
func (t *Table) ColumnNames() []string { return slices.Sorted(maps.Keys(t.Columns)) }

// Row is what a Table says of one image.
type Row struct {
	Path, Label, Split string
	Content            Key
	Box                Box
	Columns            map[string]string
}

// Row returns row i.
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

// content is the key of row i, or zero if the table has no keys.
func (t *Table) content(i int) Key {
	if len(t.Contents) == 0 {
		return Key{}
	}
	return t.Contents[i]
}

// Append adds a row. If the new row or the earlier rows lack a column, their cells in it are empty. A column that is named like a
// fixed column of the file gets the suffix _1.
func (t *Table) Append(r Row) {
	index := t.Len()
	t.Paths = append(t.Paths, r.Path)
	t.Labels = append(t.Labels, r.Label)
	t.Splits = append(t.Splits, r.Split)
	t.Contents = append(t.Contents, r.Content)
	if t.Boxes == nil && r.Box != (Box{}) {
		t.Boxes = make([]Box, index, index+1)
	}
	if t.Boxes != nil {
		t.Boxes = append(t.Boxes, r.Box)
	}
	for name, cells := range t.Columns {
		t.Columns[name] = append(cells, "")
	}
	for name, text := range r.Columns {
		name = freeName(name, r.Columns)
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

// Grow makes room for n more rows.
func (t *Table) Grow(n int) {
	t.Paths = slices.Grow(t.Paths, n)
	t.Labels = slices.Grow(t.Labels, n)
	t.Splits = slices.Grow(t.Splits, n)
	t.Contents = slices.Grow(t.Contents, n)
}

// freeName returns the name under which a column is stored. A name that clashes with a fixed column gets the suffix _1, repeatedly
// if another column in all has that name.
func freeName(name string, all map[string]string) string {
	for clashes := isFixedColumn(name); clashes; {
		name += "_1"
		_, clashes = all[name]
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

// check fails unless the table names its network and each of its columns has n rows, with n above 0.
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
