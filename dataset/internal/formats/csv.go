package formats

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// readCSV reads a table whose header names its columns.
func readCSV(r *Request, text io.Reader, name string) error {
	lines, keys, err := r.openLines(text)
	if err != nil {
		return fmt.Errorf("dataset: %s has no first line that names its columns: %w", name, err)
	}
	if at := lines.header; at.rowLike > 0 {
		r.Notes.Add("the header of %s is in line %d; line %d above it has as many cells, but is not read", filepath.Base(name), at.above+1, at.rowLike)
	}
	h := &Header{Keys: keys, HandWritten: true}
	_, err = r.Begin(h)
	for err == nil {
		cells, failed := lines.Read()
		if errors.Is(failed, io.EOF) {
			break
		}
		if failed != nil {
			return fmt.Errorf("dataset: %s: %w", name, failed)
		}
		err = r.Yield(Record{Header: h, Number: lines.line, Cells: cells})
	}
	return err
}

// tableLines reads the lines of a table, and stops reading at one that is too long.
type tableLines struct {
	*csv.Reader
	text *io.LimitedReader
	line int // on which the last one began

	header headerLine
}

// readAhead is the size of the buffer below the CSV reader.
const readAhead = 1 << 16

func (t *tableLines) Read() ([]string, error) {
	t.text.N = rows.MaxTableLine + 2*readAhead
	begin := t.InputOffset()
	fields, err := t.Reader.Read()
	if t.InputOffset()-begin > rows.MaxTableLine {
		return nil, fmt.Errorf("the line after line %d is longer than the limit of %d KiB; look for a quote that is not closed, or remove "+
			"large columns", t.line, rows.MaxTableLine>>10)
	}
	if err == nil {
		t.line, _ = t.FieldPos(0)
	}
	return fields, err
}

// carriageReturns reads lines that end in CR alone, as in Excel's "Macintosh Comma Separated", as if they ended in LF.
type carriageReturns struct{ io.Reader }

func (r carriageReturns) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	copy(p, bytes.ReplaceAll(p[:n], []byte("\r"), []byte("\n")))
	return n, err
}

// openLines finds the header of a table and what separates its columns, and returns the columns and what reads the lines below.
func (r *Request) openLines(file io.Reader) (lines *tableLines, header []string, err error) {
	text := &io.LimitedReader{R: file, N: readAhead}
	all := bufio.NewReaderSize(text, readAhead)
	begin, err := all.Peek(all.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	var rest io.Reader = all
	end := "\n"
	if !bytes.Contains(begin, []byte(end)) {
		end = "\r"
		rest = carriageReturns{all}
	}
	first := strings.SplitAfterN(string(begin), end, maxPreamble+2)
	found := r.findHeader(first)
	if _, err := all.Discard(len(strings.Join(first[:found.above], ""))); err != nil {
		return nil, nil, err
	}
	blank := strings.NewReader(strings.Repeat("\n", found.above)) // so that errors have the line numbers of the file
	lines = &tableLines{Reader: csv.NewReader(io.MultiReader(blank, rest)), text: text, header: found}
	lines.FieldsPerRecord = -1
	lines.Comma = found.separator
	if header, err = lines.Read(); err == nil {
		lines.ReuseRecord = true
	}
	return lines, header, err
}
