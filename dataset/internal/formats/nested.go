package formats

import (
	"encoding/json"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/columns"
)

// Each field of a struct or a JSON object is a column, such as maker.brand. An object with many rare fields, such as the attributes of
// all kinds of products, stays one column of JSON instead, since an index stores each column for every row.

// mostPlainFields is the number of fields up to which an object is never sparse.
const mostPlainFields = 64

// isSparse reports whether an object stays one column. fields counts its distinct fields in all rows, and cells counts their values.
// It stays one if it has too many fields for columns, or if it has many that fill less than a sixteenth of their cells.
func isSparse(fields, cells, rows int) bool {
	isMostlyEmpty := 16*cells < fields*rows
	return fields > MostKeys || fields > mostPlainFields && isMostlyEmpty
}

// sparseColumn has only the cells that exist, in the order of their rows. It holds any column of a table of JSON lines while that is
// read, whatever isSparse says.
type sparseColumn []sparseCell

type sparseCell struct {
	row  int
	text string
}

// dense returns a text for each row up to the last one that has a cell. The rows without a cell get "".
func (c sparseColumn) dense() []string {
	if len(c) == 0 {
		return nil
	}
	cells := make([]string, c[len(c)-1].row+1)
	for _, cell := range c {
		cells[cell.row] = cell.text
	}
	return cells
}

// fieldCounts counts the cells of each field of each object. The first key is the field's owner, the outermost key of the row under
// which it lies: maker for maker.brand. The second key is the field.
type fieldCounts map[string]map[string]int

// add counts the fields of one row, which is itself a JSON object.
func (c fieldCounts) add(o *object) {
	for field, owner := range o.owners {
		if c[owner] == nil {
			c[owner] = map[string]int{}
		}
		c[owner][field]++
	}
}

// sparse reports for each object whether it stays one column, given the number of rows that were counted.
func (c fieldCounts) sparse(rows int) map[string]bool {
	staysOneColumn := map[string]bool{}
	for owner, fields := range c {
		cells := 0
		for _, n := range fields {
			cells += n
		}
		staysOneColumn[owner] = isSparse(len(fields), cells, rows)
	}
	return staysOneColumn
}

// isLabel reports whether the user has named a key as the label column.
func (r *Request) isLabel(key string) bool {
	return r.Label != "" && columns.Key(key) == columns.Key(r.Label)
}

// Elements converts a cell with a JSON list to the text of a label, a split or a group: its elements joined by commas. An empty
// list gives "". Other cells are returned as they are.
func Elements(cell string) string {
	var list []json.RawMessage
	if !strings.HasPrefix(cell, "[") || json.Unmarshal([]byte(cell), &list) != nil {
		return cell
	}
	texts := make([]string, len(list))
	for i, element := range list {
		if json.Unmarshal(element, &texts[i]) != nil {
			texts[i] = string(element)
		}
	}
	return strings.Join(texts, ", ")
}
