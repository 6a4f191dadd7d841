package serve

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// An object with many rare fields is one column of JSON in an index. A query names its fields like columns, as in details.colour.
// That field has the value red in a row whose column details has {"colour":"red","size":42}.

// maxFieldName is the greatest length of a field's name in a filter, in bytes.
const maxFieldName = 256

// column returns the column or the field with the given name, or nil.
func (x *Index) column(name string) *column {
	// x.Columns has the table's texts. x.columns and x.fields() have functions that prepare a column for searches at its first use.
	prepare := x.columns[name]
	if owner, _, isField := strings.Cut(name, "."); isField && x.Columns[owner] != nil {
		if field := x.fields()[name]; field != nil {
			prepare = field
		}
	}
	if prepare == nil {
		return nil
	}
	return prepare()
}

// fieldsOf finds the fields of the JSON objects in a table's columns. Each field is prepared as a column when it is first used.
func fieldsOf(t *vectors.Table) map[string]func() *column {
	fields := map[string]func() *column{}
	for name, byRow := range fieldValues(t) {
		fields[name] = sync.OnceValue(func() *column { return fieldColumn(t, name, byRow) })
	}
	return fields
}

// fieldValues returns the values of all fields, by the field's name and the row. A row that merges several lines of the dataset's
// table has a value for each line.
func fieldValues(t *vectors.Table) map[string]map[int][]string {
	cells := map[string]map[int][]string{}
	for name, texts := range t.Columns {
		for row, text := range texts {
			lines := []string{text}
			// A row with several lines has a JSON array of strings, each of which is one line's object.
			if strings.HasPrefix(text, `["{`) {
				lines = vectors.ValuesOf(text)
			}
			for k, line := range lines {
				eachField(name, line, func(field, value string) {
					if cells[field] == nil {
						cells[field] = map[int][]string{}
					}
					if cells[field][row] == nil {
						cells[field][row] = make([]string, len(lines))
					}
					cells[field][row][k] = value
				})
			}
		}
	}
	return cells
}

// fieldColumn makes a column of one field of fieldValues.
func fieldColumn(t *vectors.Table, name string, byRow map[int][]string) *column {
	texts := make([]string, t.Len())
	copy(texts, t.Columns[name]) // Some shards of the dataset may have stored the field as a column of its own.
	for row, lines := range byRow {
		texts[row] = lines[0]
		// If the lines differ in this field, the cell is an array with the value of each line, as in any other column.
		if linesDiffer := slices.Max(lines) != slices.Min(lines); linesDiffer {
			texts[row] = usertext.JSON(lines)
		}
	}
	return newColumn(texts)
}

// eachField calls visit for each field of text, if text is a JSON object, and reports whether it is one. Nested objects are
// flattened, with names such as name.key.key.
func eachField(name, text string, visit func(field, value string)) bool {
	var object map[string]json.RawMessage
	if !strings.HasPrefix(text, "{") || len(text) > vectors.MaxCell || json.Unmarshal([]byte(text), &object) != nil {
		return false
	}
	for key, raw := range object {
		wasObject := eachField(name+"."+key, string(raw), visit)
		if wasObject {
			continue
		}
		var value string
		// A value that is no string is taken as it is written, except that 42.0 becomes 42.
		if json.Unmarshal(raw, &value) != nil {
			value = strings.TrimSuffix(string(raw), ".0")
		}
		visit(name+"."+key, value)
	}
	return true
}
