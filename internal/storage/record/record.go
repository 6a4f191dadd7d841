// Package record writes and reads streams of numbers and texts, for lists of millions of rows.
//
// A stream is compressed with gzip, whose checksum covers it. A number is a signed varint, and a text is its length and its bytes.
// The stream does not describe itself: its reader must ask for what its writer wrote.
//
// Both sides remember their first error and then do nothing, so callers check once, in Close.
package record

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

const bufferBytes = 64 << 10

// Writer writes a stream.
type Writer struct {
	zip *gzip.Writer
	out *bufio.Writer
}

// NewWriter begins a stream, which Close ends.
func NewWriter(w io.Writer) *Writer {
	zip, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // The level is valid.
	return &Writer{zip: zip, out: bufio.NewWriterSize(zip, bufferBytes)}
}

// Int64 writes a number.
func (w *Writer) Int64(n int64) {
	_, _ = w.out.Write(binary.AppendVarint(w.out.AvailableBuffer(), n)) // Close returns the error.
}

// Int writes some numbers.
func (w *Writer) Int(numbers ...int) {
	for _, n := range numbers {
		w.Int64(int64(n))
	}
}

// Bool writes a number that is 0 or 1.
func (w *Writer) Bool(set bool) {
	if set {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// Text writes any bytes.
func (w *Writer) Text(text string) {
	w.Int(len(text))
	_, _ = w.out.WriteString(text) // Close returns the error.
}

// Texts writes a list with its length.
func (w *Writer) Texts(texts []string) {
	w.Int(len(texts))
	for _, text := range texts {
		w.Text(text)
	}
}

// Fixed writes bytes whose number the reader knows.
func (w *Writer) Fixed(data []byte) {
	_, _ = w.out.Write(data) // Close returns the error.
}

// Close ends the stream, and returns the first error. It does not close what the stream is written to.
func (w *Writer) Close() error { return cmp.Or(w.out.Flush(), w.zip.Close()) }

// Reader reads a stream. Its memory grows with what it has read, and never with what a length in the stream claims.
type Reader struct {
	in  *bufio.Reader
	err error
}

// NewReader opens a stream.
func NewReader(r io.Reader) *Reader {
	zip, err := gzip.NewReader(r)
	if err != nil {
		return &Reader{err: unexpected(err)}
	}
	return &Reader{in: bufio.NewReaderSize(zip, bufferBytes)}
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// OK reports whether there has been no error. A loop over a length from the stream must ask.
func (r *Reader) OK() bool { return r.err == nil }

// Fail records an error, unless there is one.
func (r *Reader) Fail(err error) { r.err = cmp.Or(r.err, unexpected(err)) }

// Int64 reads a number.
func (r *Reader) Int64() int64 {
	if r.err != nil {
		return 0
	}
	n, err := binary.ReadVarint(r.in)
	if err != nil {
		r.Fail(err)
		return 0
	}
	return n
}

// Int reads a number.
func (r *Reader) Int() int { return int(r.Int64()) }

// Bool reads a number that is 0 or 1.
func (r *Reader) Bool() bool { return r.UpTo(1) == 1 }

// UpTo reads a number from 0 to most.
func (r *Reader) UpTo(most int) int {
	n := r.Int()
	if n < 0 || n > most {
		r.Fail(fmt.Errorf("it has the number %d, where one from 0 to %d is expected", n, most))
		return 0
	}
	return n
}

// maxLength bounds texts and lists.
const maxLength = 1 << 30

// Text reads a text.
func (r *Reader) Text() string {
	var text strings.Builder
	for left := r.UpTo(maxLength); left > 0 && r.err == nil; {
		piece, err := r.in.Peek(min(left, bufferBytes))
		r.Fail(err)
		text.Write(piece)
		left -= len(piece)
		_, _ = r.in.Discard(len(piece)) // These bytes are in the buffer.
	}
	return text.String()
}

// Texts reads a list, which is nil if it is empty.
func (r *Reader) Texts() []string {
	var texts []string
	for left := r.UpTo(maxLength); left > 0 && r.err == nil; left-- {
		texts = append(texts, r.Text())
	}
	return texts
}

// Fixed fills dst.
func (r *Reader) Fixed(dst []byte) {
	if r.err == nil {
		_, err := io.ReadFull(r.in, dst)
		r.Fail(err)
	}
}

// Close returns the first error. It fails unless the stream ends here with the right checksum.
func (r *Reader) Close() error {
	if r.err != nil {
		return r.err
	}
	_, err := r.in.ReadByte()
	if err == io.EOF {
		return nil
	}
	return cmp.Or(err, errors.New("there is more after its end"))
}
