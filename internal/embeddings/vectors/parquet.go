package vectors

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/parquet-go/parquet-go"
)

// record is a row of a Parquet file.
type record struct {
	Path      string    `parquet:"path"`
	Label     string    `parquet:"label,dict"`
	Split     string    `parquet:"split,dict"`
	Embedding []float32 `parquet:"embedding,list"`
	Content   string    `parquet:"content"` // the key in hexadecimal; files of format 0 have none
}

const (
	parquetKey   = "metrix" // of the table without its columns
	parquetRows  = 1 << 14  // of a group, which is in memory as a whole while it is written
	parquetBatch = 128      // rows that are read at a time
)

type parquetSink struct {
	out   *parquet.GenericWriter[record]
	table *Table
	dim   int
}

func createParquet(f *os.File, t *Table, dim int) (sink, error) {
	about, err := json.Marshal(t) // which has no columns yet
	if err != nil {
		return nil, err
	}
	out := parquet.NewGenericWriter[record](f, parquet.KeyValueMetadata(parquetKey, string(about)), parquet.MaxRowsPerRowGroup(parquetRows))
	return &parquetSink{out, t, dim}, nil
}

func (p *parquetSink) write(x []float32, first int) error {
	rows := make([]record, len(x)/p.dim)
	for k := range rows {
		i := first + k
		rows[k] = record{p.table.Paths[i], p.table.Labels[i], p.table.Splits[i], x[k*p.dim : (k+1)*p.dim], hex.EncodeToString(p.table.Contents[i][:])}
	}
	_, err := p.out.Write(rows)
	return err
}

func (p *parquetSink) close() error { return p.out.Close() }

func readParquet(f readerAt, size int64, visit visitor) (s *Set, rows int, err error) {
	defer func() { // the module panics on some damaged files
		if wrong := recover(); wrong != nil {
			s, err = nil, fmt.Errorf("its pages cannot be read: %v", wrong)
		}
	}()
	file, err := parquet.OpenFile(f, size)
	if err != nil {
		return nil, 0, err
	}
	about, ok := file.Lookup(parquetKey)
	if !ok {
		return nil, 0, fmt.Errorf("it has no key %q that says which model made it", parquetKey)
	}
	s = &Set{}
	if err := json.Unmarshal([]byte(about), &s.Table); err != nil || s.Format > Format {
		return s, 0, err
	}
	in := parquet.NewGenericReader[record](file)
	defer in.Close()
	for records := make([]record, parquetBatch); ; {
		n, err := in.Read(records)
		if rows == 0 && n > 0 {
			if s.Dim = len(records[0].Embedding); visit == nil {
				s.X = make([]float32, 0, min(file.NumRows()*int64(s.Dim), size/4))
			}
		}
		if err := s.addRecords(records[:n], visit); err != nil {
			return nil, 0, err
		}
		switch rows += n; {
		case errors.Is(err, io.EOF):
			return s, rows, nil
		case err != nil || n == 0:
			return nil, 0, cmp.Or(err, io.ErrNoProgress)
		}
	}
}

// addRecords appends rows. With a visitor, their vectors go there.
func (s *Set) addRecords(records []record, visit visitor) error {
	known := len(s.Contents)
	for _, r := range records {
		if len(r.Embedding) != s.Dim || s.Dim == 0 {
			return fmt.Errorf("%s has %d values, and others have %d", r.Path, len(r.Embedding), s.Dim)
		}
		s.X, s.Paths = append(s.X, r.Embedding...), append(s.Paths, r.Path)
		s.Labels, s.Splits = append(s.Labels, r.Label), append(s.Splits, r.Split)
		if s.Format == 0 {
			continue
		}
		var key Key
		if err := key.UnmarshalText([]byte(r.Content)); err != nil {
			return err
		}
		s.Contents = append(s.Contents, key)
	}
	if visit == nil {
		return nil
	}
	x := s.X
	s.X = s.X[:0]
	return visit(s.Contents[known:], x)
}
