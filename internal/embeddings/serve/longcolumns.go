package serve

import (
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// MaxCell is the most bytes of a cell that an index stores. Every hit carries its cells, and longer ones are embeddings or images.
const MaxCell = 4096

// DropLongColumns removes the columns that have a cell above MaxCell, and returns their names.
func DropLongColumns(t *vectors.Table) (dropped []string) {
	for _, name := range t.ColumnNames() {
		if slices.ContainsFunc(t.Columns[name], func(cell string) bool { return len(cell) > MaxCell && longestValue(cell) > MaxCell }) {
			delete(t.Columns, name)
			dropped = append(dropped, name)
		}
	}
	return dropped
}
