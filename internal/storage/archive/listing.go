package archive

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/storage/record"
)

// Listing describes a tar or Parquet file, with a short text in place of each member's contents. Scan makes a Listing, and
// Tree.Show puts it in place of the file, so that one machine can open a dataset whose shards other machines have read.
type Listing struct {
	members *memberList // members lists the members of a tar file, or the images of a table's rows.
	table   *listedTable
}

// listedTable holds the data from which a Table answers when it has only a Listing, and not its Parquet file.
type listedTable struct {
	schema Table // Only its exported fields are set.
	// cells has the text of each column, by the column's name.
	cells  map[string][]string
	faults map[string]string // faults says why a column cannot be read.
	// nulls are the rows without an image, and images has the text that stands for the image of each row.
	nulls  []int
	images *memberList
}

func (l *listedTable) column(name string) ([]string, error) {
	if fault := l.faults[name]; fault != "" {
		return nil, damagedError{errors.New(fault)}
	}
	cells := make([]string, l.schema.Rows)
	copy(cells, l.cells[name])
	return cells, nil
}

// Show makes the tree answer for an archive from a listing. The file must exist.
func (t *Tree) Show(file string, l *Listing) error {
	info, err := t.statFile(file)
	if err != nil {
		return err
	}
	if l == nil || IsParquet(file) != (l.table != nil) {
		return fmt.Errorf("the listing of %s is that of another format", file)
	}
	// A mount is an opened archive. Its once is used up here, so that the tree never indexes the file itself.
	m := &mount{path: file, info: info}
	m.once.Do(func() { m.contents, m.err = l.contents() })
	t.mounts.Store(t.keyOf(file), m)
	return m.err
}

func (l *Listing) contents() (contents, error) {
	if l.table != nil {
		return l.Table(), nil
	}
	// There is no archive to read from, so only the members whose text is in the listing can be opened.
	return l.members.contents(nil)
}

// Table returns the table of a listed Parquet file. It returns nil for a tar file.
func (l *Listing) Table() *Table {
	if l.table == nil {
		return nil
	}
	table := l.table.schema
	table.listed = l.table
	return &table
}

// Encode writes the listing.
func (l *Listing) Encode(w *record.Writer) {
	l.members.encode(w)
	w.Bool(l.table != nil)
	if l.table == nil {
		return
	}
	t := l.table.schema
	w.Int(t.Rows)
	w.Text(t.Image)
	w.Bool(t.Inferred)
	w.Texts(t.Columns)
	w.Texts(t.OtherImages)
	encodeLists(w, t.Classes)
	encodeLists(w, l.table.cells)
	for _, name := range append([]string{t.Image}, t.Columns...) {
		w.Text(l.table.faults[name])
	}
	w.Int(len(l.table.nulls))
	w.Int(l.table.nulls...)
}

func encodeLists(w *record.Writer, lists map[string][]string) {
	names := slices.Sorted(maps.Keys(lists))
	w.Texts(names)
	for _, name := range names {
		w.Texts(lists[name])
	}
}

// DecodeListing reads what Encode has written. Any error is recorded in r.
func DecodeListing(r *record.Reader) *Listing {
	l := &Listing{members: decodeMembers(r)}
	if !r.Bool() {
		return l
	}
	t := Table{Rows: r.UpTo(maxRows), Image: r.Text(), Inferred: r.Bool(), Columns: r.Texts(), OtherImages: r.Texts(), Classes: decodeLists(r)}
	l.table = &listedTable{schema: t, cells: decodeLists(r), faults: map[string]string{}, images: l.members}
	for _, name := range append([]string{t.Image}, t.Columns...) {
		l.table.faults[name] = r.Text()
	}
	for left := r.UpTo(t.Rows); left > 0 && r.OK(); left-- {
		l.table.nulls = append(l.table.nulls, r.UpTo(t.Rows-1))
	}
	if t.Image != "" && (t.Rows == 0 || len(l.members.entries) != t.Rows) {
		r.Fail(fmt.Errorf("a table has %d images in %d rows", len(l.members.entries), t.Rows))
	}
	return l
}

func decodeLists(r *record.Reader) map[string][]string {
	lists := map[string][]string{}
	for _, name := range r.Texts() {
		lists[name] = r.Texts()
	}
	return lists
}
