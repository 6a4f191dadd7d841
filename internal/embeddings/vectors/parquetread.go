package vectors

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// readParquet reads a Parquet index column by column, whatever types another program has given the columns. rows is the number
// of vectors that it has read. They go to visit if that is not nil, and otherwise into the Set. size is that of the file in bytes.
//
// A Set (vectors.go) embeds a Table, which has the header and the rows of an index, and adds the vectors: X has Dim values for each
// row. A visitor gets the vectors in order, some at a time, and must not keep the slices.
func readParquet(f io.ReaderAt, size int64, visit visitor) (s *Set, rows int, err error) {
	defer func() { // The Parquet module panics on some damaged files.
		if cause := recover(); cause != nil {
			s, err = nil, fmt.Errorf("its pages cannot be read: %v", cause)
		}
	}()
	file, err := parquet.OpenFile(f, size)
	if err != nil {
		return nil, 0, err
	}
	// The metadata has the header of the Table, as JSON.
	headerJSON, ok := file.Lookup(parquetKey)
	if !ok {
		return nil, 0, fmt.Errorf("its metadata has no key %q, which says what model made it; pyarrow keeps that key, but pandas and Polars drop it", parquetKey)
	}
	s = &Set{}
	// A newer format is not read any further. readChecked refuses it by its number.
	if err := json.Unmarshal([]byte(headerJSON), &s.Table); err != nil || s.Format > Format {
		return s, 0, err
	}
	s.Table = s.withoutRows() // The rows come from the columns alone, whatever the metadata has.
	if err := s.readColumns(file); err != nil {
		return nil, 0, err
	}
	// check demands that the header names a network, and that every column has as many rows as there are paths.
	if err := s.check(s.Len()); err != nil {
		return nil, 0, err
	}
	rows, err = s.readEmbeddings(file, size, visit)
	return s, rows, err
}

// eachValue calls use with the values of a column, some at a time. leaf is a column without children, since only these hold values.
func eachValue(file *parquet.File, leaf *parquet.Column, use func([]parquet.Value) error) error {
	values := make([]parquet.Value, 4096)
	for _, group := range file.RowGroups() {
		in := parquet.NewColumnChunkValueReader(group.ColumnChunks()[leaf.Index()])
		// A read may return values together with an error, so they are used first. io.EOF ends a row group.
		var err error
		for err == nil {
			var n int
			n, err = in.ReadValues(values)
			if n == 0 && err == nil {
				err = io.ErrNoProgress
			}
			err = cmp.Or(use(values[:n]), err)
		}
		_ = in.Close() // nothing was written
		if !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}

// readColumns reads all columns with one value in a row, as text. The fixed columns, such as the path and the label, go into their own
// fields of the table, and all others into Table.Columns.
func (t *Table) readColumns(file *parquet.File) error {
	fixedColumns := map[string][]string{}
	for _, column := range file.Root().Columns() {
		name := column.Name()
		// Nested columns and lists, such as the embeddings, are skipped. So is the index of a data frame, which pandas stores in columns
		// with this prefix.
		if !column.Leaf() || column.Repeated() || strings.HasPrefix(name, "__index_level_") {
			continue
		}
		var cells []string
		err := eachValue(file, column, func(values []parquet.Value) error {
			for _, v := range values {
				cells = append(cells, cellOf(v))
			}
			return nil
		})
		if err != nil {
			return err
		}
		if isFixedColumn(name) {
			fixedColumns[name] = cells
			continue
		}
		if t.Columns == nil {
			t.Columns = map[string][]string{}
		}
		t.Columns[name] = cells
	}
	t.Paths, t.Labels, t.Splits = fixedColumns[columnPath], fixedColumns[columnLabel], fixedColumns[columnSplit]
	if t.Paths == nil {
		return fmt.Errorf("it has no rows, or no column %q", columnPath)
	}
	t.fillMissingColumns() // Missing labels and splits become empty ones.
	// This column has each image's Key, the hash of its contents, in hexadecimal. A file may lack it.
	for _, cell := range fixedColumns[columnContent] {
		var key Key
		if err := key.UnmarshalText([]byte(cell)); err != nil {
			return err
		}
		t.Contents = append(t.Contents, key)
	}
	return t.parseBoxes(fixedColumns)
}

// cellOf returns a value as text. pandas stores whole numbers as floats if some are missing, and the missing ones as NaN. So NaN
// gives an empty text, and a whole float is written without a point or an exponent.
func cellOf(v parquet.Value) string {
	switch {
	case v.IsNull(), v.Kind() == parquet.Double && math.IsNaN(v.Double()):
		return ""
	case v.Kind() == parquet.Double:
		return strconv.FormatFloat(v.Double(), 'f', -1, 64)
	}
	return v.String()
}

// parseBoxes sets Boxes from the cells of the box columns, if there are any. An empty cell counts as 0.
func (t *Table) parseBoxes(columns map[string][]string) (err error) {
	names := BoxColumns() // These are x_1, y_1, x_2 and y_2, in the order of the numbers of a Box.
	if columns[names[0]] == nil {
		return nil
	}
	t.Boxes = make([]Box, t.Len())
	for coordinate, name := range names {
		if len(columns[name]) != t.Len() {
			return fmt.Errorf("its column %q has %d of %d rows", name, len(columns[name]), t.Len())
		}
		for row, cell := range columns[name] {
			t.Boxes[row][coordinate], err = strconv.Atoi(cmp.Or(cell, "0"))
			if err != nil {
				return fmt.Errorf("%s of %s is %.40q, and no whole number", name, t.Paths[row], cell)
			}
		}
	}
	return nil
}

// readEmbeddings reads the vectors, and returns their number. They go to visit if it is not nil, and otherwise into s.X. The table's
// columns must have been read, since they say how many rows there are.
func (s *Set) readEmbeddings(file *parquet.File, fileBytes int64, visit visitor) (rows int, err error) {
	leaf := file.Root().Column(columnEmbedding)
	for leaf != nil && len(leaf.Columns()) == 1 { // Descend into the list type.
		leaf = leaf.Columns()[0]
	}
	if leaf == nil || !leaf.Leaf() {
		return 0, fmt.Errorf("it has no column %q with lists of numbers", columnEmbedding)
	}
	toFloat, err := floatOf(leaf.Type())
	if err != nil {
		return 0, err
	}
	r := embeddingReader{set: s, fileSize: fileBytes, visit: visit}
	err = eachValue(file, leaf, func(values []parquet.Value) error {
		for _, v := range values {
			// The values of all lists come as one stream, in which the repetition level 0 begins a new row.
			if v.RepetitionLevel() == 0 && r.rowLength > 0 {
				if err := r.endRow(); err != nil {
					return err
				}
			}
			if v.IsNull() {
				return fmt.Errorf("the embedding of row %d is missing or has a null", r.rows+1)
			}
			s.X = append(s.X, toFloat(v))
			r.rowLength++
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = r.endRow() // No further value follows to end the last row.
	return r.rows, err
}

// embeddingReader divides the values that are appended to set.X into rows. With a visitor, set.X is only a buffer.
type embeddingReader struct {
	set      *Set
	fileSize int64   // in bytes; limits the memory that is reserved for set.X
	visit    visitor // may be nil

	rowLength   int // values of the current row so far
	rows        int // complete rows
	visitedRows int // rows that were given to visit
}

// endRow checks the row that was just read; the first row sets the dimension. It hands the buffer to the visitor when that has
// floatsPerBlock values, and after the last row.
func (r *embeddingReader) endRow() error {
	s := r.set
	if r.rows == 0 {
		s.Dim = r.rowLength
		if r.visit == nil {
			s.reserve(r.fileSize)
		}
	}
	if r.rows >= s.Len() || r.rowLength != s.Dim || r.rowLength == 0 {
		return fmt.Errorf("row %d of %d has %d values, and the first has %d", r.rows+1, s.Len(), r.rowLength, s.Dim)
	}
	r.rows++
	r.rowLength = 0
	isDue := len(s.X) >= floatsPerBlock || r.rows >= s.Len()
	if r.visit == nil || !isDue {
		return nil
	}
	var keys []Key // A file without keys gives the visitor none.
	if len(s.Contents) > 0 {
		keys = s.Contents[r.visitedRows:r.rows]
	}
	buffered := s.X
	s.X = s.X[:0]
	r.visitedRows = r.rows
	return r.visit(keys, buffered)
}

// reserve makes room in s.X for all vectors, and keeps the values that it has. The room is limited to what a file of this size can
// hold without compression, so that a damaged file cannot cause a huge allocation.
func (s *Set) reserve(fileSize int64) {
	const leastValueBytes = 2 // as float16
	s.X = append(make([]float32, 0, min(int64(s.Len())*int64(s.Dim), fileSize/leastValueBytes)), s.X...)
}

// floatOf returns the function that converts the values of a Parquet type to float32.
func floatOf(t parquet.Type) (func(parquet.Value) float32, error) {
	switch {
	case t.Kind() == parquet.Float:
		return parquet.Value.Float, nil
	case t.Kind() == parquet.Double:
		return func(v parquet.Value) float32 { return float32(v.Double()) }, nil
	case t.Kind() == parquet.FixedLenByteArray && t.Length() == 2: // This is how Parquet stores float16.
		_, decode := dtype.Of("F16")
		return func(v parquet.Value) float32 { return decode(v.ByteArray()) }, nil
	}
	return nil, fmt.Errorf("its embeddings have the type %v; save them as float32", t)
}
