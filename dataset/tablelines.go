package dataset

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The limits of a table, in bytes.
const (
	maxTableLine = 512 << 10 // with the line ends in its quoted cells
	maxTableCell = 4096      // of a path or a label
)

// tableLines reads the lines of a table, and stops reading at one that is too long.
type tableLines struct {
	*csv.Reader
	text *io.LimitedReader
	line int // on which the last one began
}

// readAhead is the size of the buffer below the CSV reader.
const readAhead = 1 << 16

func (t *tableLines) Read() ([]string, error) {
	t.text.N = maxTableLine + 2*readAhead
	begin := t.InputOffset()
	fields, err := t.Reader.Read()
	if t.InputOffset()-begin > maxTableLine {
		return nil, fmt.Errorf("the line after line %d is longer than the limit of %d KiB; look for a quote that is not closed, or remove "+
			"large columns", t.line, maxTableLine>>10)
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

// openLines finds out what separates the columns of a table, and returns them and what reads the other lines.
func openLines(r io.Reader) (lines *tableLines, header []string, err error) {
	text := &io.LimitedReader{R: r, N: readAhead}
	all := bufio.NewReaderSize(text, readAhead)
	begin, err := all.Peek(all.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	first, _, endsInLF := strings.Cut(string(begin), "\n")
	var rest io.Reader = all
	if !endsInLF {
		first, _, _ = strings.Cut(first, "\r")
		rest = carriageReturns{all}
	}
	lines = &tableLines{Reader: csv.NewReader(rest), text: text}
	lines.FieldsPerRecord = -1
	if said, ok := strings.CutPrefix(strings.TrimSpace(first), "sep="); ok && len(said) == 1 { // as Excel understands it
		lines.Comma = rune(said[0])
		if _, err := all.Discard(len(first) + 1); err != nil {
			return nil, nil, err
		}
		first = ""
	}
	for _, separator := range ";\t|" { // Excel writes the first where a comma is the decimal sign
		try := csv.NewReader(strings.NewReader(first))
		try.Comma = separator
		if header, err := try.Read(); err == nil && len(header) > 1 && (Reading{}).findColumns(header).has(columnPath) {
			lines.Comma = separator
		}
	}
	if header, err = lines.Read(); err == nil {
		lines.ReuseRecord = true
	}
	return lines, header, err
}
