package archive

import (
	"encoding/json"
	"slices"
	"strings"
)

// A Listing stores the results of Nested among its cells, under these keys, which no column has as its name. The encoding of a
// Listing thus stays the same in every release.
const (
	listsKey     = "\x00lists"
	structPrefix = "\x00struct "
)

// Nested returns the Columns that are lists, and those that are the fields of each struct. For the columns tags (a list), box.x and
// box.y, it returns [tags] and {box: [box.x box.y]}.
func (t *Table) Nested() (lists []string, structs map[string][]string) {
	if t.listed != nil { // The table comes from a Listing, and has no Parquet file.
		return t.listed.nested()
	}
	for _, name := range t.Columns {
		if t.listLevels[name] != nil {
			lists = append(lists, name)
		}
	}
	return lists, t.structs
}

// keepNested stores the results of Nested in the table of a Listing.
func (l *listedTable) keepNested(lists []string, structs map[string][]string) {
	l.cells[listsKey] = lists
	for name, fields := range structs {
		l.cells[structPrefix+name] = fields
	}
}

// nested returns what keepNested has stored. That always includes listsKey, so a listing without it is from an earlier release.
func (l *listedTable) nested() (lists []string, structs map[string][]string) {
	lists, isStored := l.cells[listsKey]
	if !isStored {
		return l.nestedByText()
	}
	structs = map[string][]string{}
	for key, fields := range l.cells {
		if name, isStruct := strings.CutPrefix(key, structPrefix); isStruct {
			structs[name] = fields
		}
	}
	return lists, structs
}

// nestedByText guesses the results of Nested for the listing of an earlier release, which has only the names and the texts of
// the columns. A column is a field if its name has a dot. It is a list if it has a JSON array, and its other cells are arrays or empty.
func (l *listedTable) nestedByText() (lists []string, structs map[string][]string) {
	isList := func(cell string) bool { return strings.HasPrefix(cell, "[") && json.Valid([]byte(cell)) }
	isOther := func(cell string) bool { return cell != "" && !isList(cell) }
	structs = map[string][]string{}
	for _, name := range l.schema.Columns {
		if owner, _, isField := strings.Cut(name, "."); isField {
			structs[owner] = append(structs[owner], name)
		}
		if slices.ContainsFunc(l.cells[name], isList) && !slices.ContainsFunc(l.cells[name], isOther) {
			lists = append(lists, name)
		}
	}
	return lists, structs
}
