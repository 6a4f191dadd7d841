// Package formats yields the records of CSV, JSON Lines and Parquet files, of lists, and of WebDataset samples. A format does not know
// what its keys mean. A new format of tables is one file, and one line in Tables.
//
// A key is the name of a column, and a cell is a record's value for it. A list has a line "path label" for each image. A sample is an
// image with the label, JSON and text files of the same name beside it. The WebDataset key is that shared name. The fields of a struct
// or a JSON object become columns of their own, unless the object is sparse: it has many fields, most of them empty (nested.go).
package formats

import (
	"io"
	"path/filepath"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// Reader passes the records of a table to a request.
type Reader func(r *Request, file string) error

// Tables returns the reader of each extension.
func Tables() map[string]Reader {
	return map[string]Reader{
		".csv":     fromText(readCSV),
		".tsv":     fromText(readCSV),
		".txt":     fromText(readCSV),
		".lst":     fromText(readCSV),
		".list":    fromText(readCSV),
		".jsonl":   fromText(readJSONLines),
		".parquet": readParquet,
	}
}

// Request is what a format reads from, and where its records and notes go.
type Request struct {
	Tree listing.FS
	columns.Naming
	Partitions map[string]string // Partitions are columns that the file's folders give to all its rows.
	KeepsCells bool              // KeepsCells says that all columns are wanted.

	// Begin announces a header before its first record. It returns the indices of the columns that are needed even without KeepsCells.
	Begin func(*Header) ([]int, error)
	Yield func(Record) error
	Notes *phrase.Notes
}

// Header describes the cells of some records.
type Header struct {
	Keys    []string
	Classes map[string][]string // Classes has the class names that the file gives to the numbers of a column.
	Binary  []string            // Binary are the keys of binary columns, whose cells are not read.

	Shapes    map[string]columns.Shape // Shapes has the shape of each column that is not a scalar.
	Flattened []string                 // Flattened are the structs whose fields are columns, so that an index needs no column for the whole.

	HandWritten bool // HandWritten says that people chose the keys, as in a CSV file.
	Stored      bool // Stored says that the file holds the images themselves.

	Sample  bool   // Sample says that the records are samples (samples.go), with the keys of their JSON files.
	Field   string // Field is the extension of the samples' label files, if they have any.
	Caption bool   // Caption says that each record has a further cell with the sample's text file.
}

// Record is a row as its file has it.
type Record struct {
	Header *Header
	Number int      // Number is the record's line, from 1. It is 0 for a sample without a JSON file.
	Cells  []string // Cells are valid only until the next record.

	// Image, Label and Fault are set for a sample: its path, the text of its label file, and why its JSON file cannot be read.
	Image, Label string
	Fault        error
}

// fromText makes the reader of a format whose files are text.
func fromText(read func(r *Request, text io.Reader, name string) error) Reader {
	return func(r *Request, file string) error {
		f, size, err := r.Tree.Open(file)
		if err != nil {
			return errprefix.Dataset.Errorf("open table: %w", err)
		}
		defer f.Close()
		text := progress.Reading(f, filepath.Base(file), size)
		return read(r, textfile.NewReader(text), file)
	}
}

// checkText refuses bytes that are not text, unless the dataset is read verbatim.
func (r *Request) checkText(file string, line int, text string) error {
	if r.Verbatim {
		return nil
	}
	return textfile.Check(file, line, text)
}

// yieldColumns yields the rows of a table that is stored by columns. A column may have fewer cells than the table has rows.
func (r *Request) yieldColumns(h *Header, byColumn [][]string, length int) error {
	cells := make([]string, len(h.Keys))
	for row := range length {
		clear(cells)
		for at, column := range byColumn {
			if row < len(column) {
				cells[at] = column[row]
			}
		}
		if err := r.Yield(Record{Header: h, Number: row + 1, Cells: cells}); err != nil {
			return err
		}
	}
	return nil
}
