package formats

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// readCSV reads a table whose header names its columns, or else a list. Up to maxPreamble lines, the preamble, may stand above the
// header. It passes the header to r.Begin, and each record to r.Yield.
func readCSV(r *Request, text io.Reader, name string) error {
	buffered := bufio.NewReaderSize(text, readAhead)
	head, err := firstLines(buffered)
	if err != nil {
		return errprefix.Dataset.Errorf("read %s: %w", name, err)
	}
	headerAt := r.findHeader(head)
	// headerAt.above counts the lines above the header. With the score 0, no line names a column of paths, so the file may be a list
	// without a header. findList returns the number of lines above its first image, or -1 if it is no list.
	if headerAt.score == 0 {
		if above := r.findList(head, name); above >= 0 {
			return readList(r, buffered, name, above)
		}
	}
	preamble := strings.Join(head[:headerAt.above], "")
	_, _ = buffered.Discard(len(preamble)) // These bytes are buffered.
	lines := newTableLines(buffered, headerAt)
	keys, headerErr := lines.Read()
	// Another encoding may be why the header cannot be parsed. So checkText, which refuses bytes that are not text, comes before
	// headerErr, and then gets the raw line.
	header := strings.Join(keys, ",")
	if headerErr != nil && headerAt.above < len(head) {
		header = head[headerAt.above]
	}
	if err := r.checkText(name, 1, preamble+header); err != nil {
		return err
	}
	if headerErr != nil {
		return errprefix.Dataset.Errorf("%s has no first line that names its columns: %w", name, headerErr)
	}
	lines.ReuseRecord = true
	if headerAt.rowLike > 0 {
		r.Notes.Add("the header of %s is in line %d; line %d above it has as many cells, but is not read", filepath.Base(name), headerAt.above+1, headerAt.rowLike)
	}
	h := &Header{Keys: keys, HandWritten: true}
	if _, err := r.Begin(h); err != nil {
		return err
	}
	for {
		cells, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errprefix.Dataset.Errorf("%s: %w", name, err)
		}
		if err := r.Yield(Record{Header: h, Number: lines.line, Cells: cells}); err != nil {
			return err
		}
	}
}

// tableLines reads the lines of a table, and stops reading at one that is too long.
type tableLines struct {
	*csv.Reader
	text *io.LimitedReader
	line int // number of the line on which the last record began
}

// readAhead is the size of the buffer below the CSV reader.
const readAhead = 1 << 16

// Read returns the next record. It renews the limit on the bytes that may be read, with room for buffering, so that a quote which
// is never closed cannot pull the whole file into memory.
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

// firstLines returns the lines in which a header can be, without consuming them. The last element has the rest of the buffer.
func firstLines(text *bufio.Reader) ([]string, error) {
	begin, err := text.Peek(text.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	const elements = maxPreamble + 2 // the longest preamble, the header, and the rest
	return strings.SplitAfterN(string(begin), "\n", elements), nil
}

// newTableLines returns the lines of a text that begins with its header.
func newTableLines(text io.Reader, at headerLine) *tableLines {
	limited := &io.LimitedReader{R: text}
	blank := strings.NewReader(strings.Repeat("\n", at.above)) // Errors then have the line numbers of the file.
	lines := &tableLines{Reader: csv.NewReader(io.MultiReader(blank, limited)), text: limited}
	lines.FieldsPerRecord = -1 // Records may differ in their numbers of cells.
	lines.Comma = at.separator
	return lines
}
