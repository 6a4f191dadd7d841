package vectors

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// This file writes an index as a Parquet file. A Table has all that the index stores beside the vectors, with one entry for each row.

// The fixed columns of a Parquet file. The box columns follow, if a row has a box, and then Table.Columns.
const (
	columnPath      = "path"
	columnLabel     = "label"
	columnSplit     = "split"
	columnEmbedding = "embedding"
	columnContent   = "content" // the image's content hash (Key) in hexadecimal; files of format 0 have none
)

// BoxColumns names the four numbers of a Box, as a dataset's table does.
func BoxColumns() []string { return []string{"x_1", "y_1", "x_2", "y_2"} }

// isFixedColumn reports whether a name is that of a fixed column or a box column.
func isFixedColumn(name string) bool {
	switch name {
	case columnPath, columnLabel, columnSplit, columnEmbedding, columnContent:
		return true
	}
	return slices.Contains(BoxColumns(), name)
}

const (
	parquetKey   = "metrix" // key in the file's metadata, whose value is the JSON of the Table's fields that apply to all rows
	rowGroupRows = 1 << 14  // rows of a row group, which is in memory as a whole while it is written
)

// orderedGroup is a parquet.Group whose columns keep the order in which they were added. A plain Group sorts them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

// add appends a column. The library makes a Field only as part of a Group, so it is taken from a Group of one column.
func (g *orderedGroup) add(name string, node parquet.Node) {
	g.Group[name] = node
	g.fields = append(g.fields, parquet.Group{name: node}.Fields()...)
}

// Fields replaces the method of parquet.Group, from which a schema takes its columns.
func (g *orderedGroup) Fields() []parquet.Field { return g.fields }

// schemaOf returns the columns of the Parquet file of a table.
func schemaOf(t *Table) *parquet.Schema {
	g := &orderedGroup{Group: parquet.Group{}}
	// Columns with few distinct values are stored as indices into a dictionary.
	dictionaryText := parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
	g.add(columnPath, parquet.String())
	g.add(columnLabel, dictionaryText)
	g.add(columnSplit, dictionaryText)
	g.add(columnEmbedding, parquet.List(parquet.Leaf(parquet.FloatType)))
	g.add(columnContent, parquet.String())
	if t.Boxes != nil {
		for _, name := range BoxColumns() {
			g.add(name, parquet.Optional(parquet.Int(32)))
		}
	}
	for _, name := range t.ColumnNames() {
		// In a part of an index, this column has each row's position in the whole index.
		if name == t.Order {
			g.add(name, parquet.Int(64))
			continue
		}
		g.add(name, dictionaryText)
	}
	return parquet.NewSchema("record", g)
}

// parquetSink implements sink: it takes the vectors in order, and writes each with its row of the table to a .parquet file.
type parquetSink struct {
	out   *parquet.GenericWriter[any]
	table *Table
	names []string      // sorted names of table.Columns
	dim   int           // length of a vector
	rows  []parquet.Row // buffer of write, with room for the most rows of one call
}

// createParquet begins an index of the rows of t in f. t must not change until the sink is closed, and the caller closes f.
func createParquet(f *os.File, t *Table, dim int) (sink, error) {
	header, err := json.Marshal(t.withoutRows())
	if err != nil {
		return nil, err
	}
	out := parquet.NewGenericWriter[any](f, schemaOf(t), parquet.KeyValueMetadata(parquetKey, string(header)), parquet.MaxRowsPerRowGroup(rowGroupRows))
	return &parquetSink{out: out, table: t, names: t.ColumnNames(), dim: dim, rows: make([]parquet.Row, rowsPerCopy)}, nil
}

// write appends the vectors x, which belong to the rows of the table from first on. They must fit into p.rows.
func (p *parquetSink) write(x []float32, first int) error {
	rows := p.rows[:len(x)/p.dim]
	for k := range rows {
		rows[k] = p.appendRow(rows[k][:0], first+k, x[k*p.dim:][:p.dim])
	}
	_, err := p.out.WriteRows(rows)
	return err
}

// appendRow appends the values of row i, in the order of schemaOf.
func (p *parquetSink) appendRow(row parquet.Row, i int, vector []float32) parquet.Row {
	t, column := p.table, 0
	// add appends the value of the next column. Level takes the repetition level, the definition level and the column's index.
	// The definition level is 1 for a value that is present in an optional column, and otherwise 0.
	add := func(v parquet.Value, definition int) {
		row = append(row, v.Level(0, definition, column))
		column++
	}
	addText := func(text string) { add(parquet.ByteArrayValue([]byte(text)), 0) }
	addText(t.Paths[i])
	addText(t.Labels[i])
	addText(t.Splits[i])
	for k, v := range vector {
		// The repetition level is 0 for the first element of a list and 1 for the others. The definition level 1 says that it exists.
		row = append(row, parquet.FloatValue(v).Level(min(k, 1), 1, column))
	}
	column++
	addText(hex.EncodeToString(t.Contents[i][:]))
	// A row that is a whole file has the zero Box, and gets four nulls.
	for k := 0; t.Boxes != nil && k < len(Box{}); k++ {
		if t.Boxes[i] == (Box{}) {
			add(parquet.NullValue(), 0)
		} else {
			add(parquet.Int32Value(int32(t.Boxes[i][k])), 1)
		}
	}
	for _, name := range p.names {
		if name == t.Order {
			place, _ := strconv.ParseInt(t.Columns[name][i], 10, 64) // WritePart has formatted this number.
			add(parquet.Int64Value(place), 0)
			continue
		}
		addText(t.Columns[name][i])
	}
	return row
}

// close writes the last row group and the footer.
func (p *parquetSink) close() error { return p.out.Close() }
