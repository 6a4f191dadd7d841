package vectors

import (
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
	parquetKey  = "metrix" // of the table without its columns
	parquetRows = 1 << 14  // of a group, which is in memory as a whole while it is written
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

func readParquet(f readerAt, size int64) (set *Set, err error) {
	defer func() { // the module panics on some damaged files
		if wrong := recover(); wrong != nil {
			set, err = nil, fmt.Errorf("its pages cannot be read: %v", wrong)
		}
	}()
	file, err := parquet.OpenFile(f, size)
	if err != nil {
		return nil, err
	}
	about, ok := file.Lookup(parquetKey)
	if !ok {
		return nil, fmt.Errorf("it has no key %q that says which network made it", parquetKey)
	}
	s := &Set{}
	if err := json.Unmarshal([]byte(about), &s.Table); err != nil || s.Format > Format {
		return s, err
	}
	in := parquet.NewGenericReader[record](file)
	defer in.Close()
	rows := make([]record, finishRows)
	for {
		n, err := in.Read(rows)
		for _, r := range rows[:n] {
			if s.Dim == 0 {
				s.Dim = len(r.Embedding)
				s.X = make([]float32, 0, min(file.NumRows()*int64(s.Dim), size/4))
			}
			if len(r.Embedding) != s.Dim || s.Dim == 0 {
				return nil, fmt.Errorf("%s has %d values, and others have %d", r.Path, len(r.Embedding), s.Dim)
			}
			s.X, s.Paths = append(s.X, r.Embedding...), append(s.Paths, r.Path)
			s.Labels, s.Splits = append(s.Labels, r.Label), append(s.Splits, r.Split)
			if s.Format == 0 {
				continue
			}
			var key Key
			if err := key.UnmarshalText([]byte(r.Content)); err != nil {
				return nil, err
			}
			s.Contents = append(s.Contents, key)
		}
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err == nil && n == 0 {
			err = io.ErrNoProgress
		}
		if err != nil {
			return nil, err
		}
	}
}
