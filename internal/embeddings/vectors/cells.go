package vectors

import (
	"encoding/json"
	"slices"
	"strings"
)

// ValuesOf returns the elements of a cell that is a JSON array, or nil if the cell is plain text. A long array of numbers counts as
// plain text.
func ValuesOf(cell string) []string {
	const maxBytesOfOtherArrays = 256 // limit for an array that does not begin with a string
	var elements []json.RawMessage
	mayBeArray := strings.HasPrefix(cell, `["`) || (strings.HasPrefix(cell, "[") && len(cell) <= maxBytesOfOtherArrays)
	if !mayBeArray || json.Unmarshal([]byte(cell), &elements) != nil || len(elements) == 0 {
		return nil
	}
	values := make([]string, len(elements))
	for i, element := range elements {
		if json.Unmarshal(element, &values[i]) != nil { // An element that is not a string keeps its JSON text.
			values[i] = string(element)
		}
	}
	return values
}

// longestValue is the length of a cell's text, or of the longest of its values.
func longestValue(cell string) int {
	values := ValuesOf(cell)
	if values == nil {
		return len(cell)
	}
	return len(slices.MaxFunc(values, func(a, b string) int { return len(a) - len(b) }))
}

// MaxCell is the size in bytes of the largest cell that an index stores. For a cell with several values, it limits each value.
// Every hit of a search carries its cells, and longer cells are usually embeddings or images.
const MaxCell = 4096

// DropLongColumns removes the columns that have a cell above MaxCell, and returns their names.
func DropLongColumns(t *Table) (dropped []string) {
	for _, name := range t.ColumnNames() {
		if slices.ContainsFunc(t.Columns[name], func(cell string) bool { return len(cell) > MaxCell && longestValue(cell) > MaxCell }) {
			delete(t.Columns, name)
			dropped = append(dropped, name)
		}
	}
	return dropped
}
