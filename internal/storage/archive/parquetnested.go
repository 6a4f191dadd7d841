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

// Nested returns the Columns that are lists, and those that are the fields of each struct.
func (t *Table) Nested() (lists []string, structs map[string][]string) {
	if t.listed != nil {
		return t.listed.nested()
	}
	for _, name := range t.Columns {
		if t.lists[name] != nil {
			lists = append(lists, name)
		}
	}
	return lists, t.structs
}

func (l *listedTable) keepNested(lists []string, structs map[string][]string) {
	l.cells[listsKey] = lists
	for name, fields := range structs {
		l.cells[structPrefix+name] = fields
	}
}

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
// the columns.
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
