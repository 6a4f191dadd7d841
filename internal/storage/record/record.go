// Package record writes and reads streams of numbers and texts, for lists of millions of rows.
//
// A stream is compressed with gzip, whose checksum covers it. A number is a signed varint, and a text is its length and its bytes.
// So Int(1, -1) followed by Text("ab") gives the bytes 02 01 04 61 62, before compression.
// The stream does not describe itself: its reader must ask for what its writer wrote.
//
// A light stream has the same encoding, but is compressed with S2. Plain data has it without compression or checksum.
//
// Both sides remember their first error and then do nothing, so callers check once, in Close. After an error, a Reader returns zeros
// and empty texts. Its errors say "it" for the stream, so the caller puts the name of the file before them.
package record

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
)

const (
	bufferBytes = 64 << 10 // bufferBytes is the size of the buffer for uncompressed bytes, on both sides.
	lightBytes  = 16 << 10 // lightBytes is the size of a block of S2. A reader refuses larger blocks.
)

// Writer writes a stream.
type Writer struct {
	zip io.Closer     // zip is the compressor.
	out *bufio.Writer // out writes to zip, and remembers the first error.
}

// NewWriter begins a stream, which Close ends.
func NewWriter(w io.Writer) *Writer {
	zip, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // The level is valid.
	return writerTo(zip)
}

// NewLightWriter begins a stream for NewLightReader. It is compressed with S2, which is several times as fast as gzip but
// compresses less.
func NewLightWriter(w io.Writer) *Writer {
	return writerTo(s2.NewWriter(w, s2.WriterConcurrency(1), s2.WriterBlockSize(lightBytes)))
}

// writerTo returns a Writer that writes through a compressor.
func writerTo(zip io.WriteCloser) *Writer {
	return &Writer{zip: zip, out: bufio.NewWriterSize(zip, bufferBytes)}
}

// Int64 writes a number.
func (w *Writer) Int64(n int64) {
	_, _ = w.out.Write(binary.AppendVarint(w.out.AvailableBuffer(), n)) // Close returns the error.
}

// Int writes some numbers, without their count. Each is read with a call of its own.
func (w *Writer) Int(numbers ...int) {
	encoded := w.out.AvailableBuffer()
	for _, n := range numbers {
		encoded = binary.AppendVarint(encoded, int64(n))
	}
	w.Encoded(encoded)
}

// Bool writes a number that is 0 or 1.
func (w *Writer) Bool(set bool) {
	if set {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// Text writes a string, which need not be UTF-8.
func (w *Writer) Text(text string) {
	w.Int(len(text))
	_, _ = w.out.WriteString(text) // Close returns the error.
}

// Bytes writes bytes as a text, with their length.
func (w *Writer) Bytes(text []byte) {
	w.Int(len(text))
	w.Encoded(text)
}

// Texts writes a list with its length.
func (w *Writer) Texts(texts []string) {
	w.Int(len(texts))
	for _, text := range texts {
		w.Text(text)
	}
}

// Fixed writes bytes without their length, which the reader must know.
func (w *Writer) Fixed(data []byte) {
	w.Encoded(append(w.out.AvailableBuffer(), data...)) // The copy lets data stay on its caller's stack.
}

// Encoded writes bytes that are already in the encoding of a stream, such as those that AppendText has made.
func (w *Writer) Encoded(encoded []byte) {
	_, _ = w.out.Write(encoded) // Close returns the error.
}

// AppendText appends a text in the encoding of a stream.
func AppendText(dst []byte, text string) []byte {
	return append(binary.AppendVarint(dst, int64(len(text))), text...)
}

// Close ends the stream, and returns the first error. It does not close the underlying writer.
func (w *Writer) Close() error { return cmp.Or(w.out.Flush(), w.zip.Close()) }

// Reader reads a stream. Its memory grows with what it has read, and never with what a length in the stream claims.
type Reader struct {
	in     io.Reader // in yields the uncompressed bytes. It is nil for plain data.
	buffer []byte    // buffer has the latest bytes from in, or all plain data.
	unread []byte    // unread is the part of the buffer that has not been read yet.
	end    error     // end is the error with which in has ended, usually io.EOF. It is a failure only if more than unread is needed.
	err    error     // err is the first failure, which Close returns.
}

// NewReader opens a stream of NewWriter. If it cannot be opened, Close returns the error.
func NewReader(r io.Reader) *Reader {
	zip, err := gzip.NewReader(r)
	if err != nil {
		return &Reader{err: unexpected(err)}
	}
	return &Reader{in: zip, buffer: make([]byte, bufferBytes)}
}

// NewLightReader opens a stream of NewLightWriter.
func NewLightReader(r io.Reader) *Reader {
	return &Reader{in: s2.NewReader(r, s2.ReaderMaxBlockSize(lightBytes)), buffer: make([]byte, bufferBytes)}
}

// NewPlainReader reads uncompressed data, such as AppendText makes. It neither copies nor changes data.
func NewPlainReader(data []byte) *Reader { return &Reader{buffer: data, unread: data, end: io.EOF} }

// fill reads until unread has n bytes, or the stream ends. n must not exceed the size of the buffer.
func (r *Reader) fill(n int) {
	for len(r.unread) < n && r.end == nil {
		kept := copy(r.buffer, r.unread) // The unread bytes move to the front, which overwrites what take has returned.
		read, err := r.in.Read(r.buffer[kept:])
		r.unread = r.buffer[:kept+read]
		r.end = err
	}
}

// take returns the next n bytes, which are valid until the next read. If the stream has fewer, it records the error and returns nil,
// as it does after any error. n must not exceed the size of the buffer.
func (r *Reader) take(n int) []byte {
	if r.err != nil {
		return nil
	}
	r.fill(n)
	if len(r.unread) < n {
		r.Fail(r.end)
		return nil
	}
	taken := r.unread[:n]
	r.unread = r.unread[n:]
	return taken
}

// unexpected turns io.EOF into io.ErrUnexpectedEOF, for a stream that ends while more is being read.
func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// OK reports whether there has been no error. A loop over a length from the stream must check it.
func (r *Reader) OK() bool { return r.err == nil }

// Fail records an error, unless the reader already has one. A caller uses it to reject a value that it has read.
func (r *Reader) Fail(err error) { r.err = cmp.Or(r.err, unexpected(err)) }

// Int64 reads a number.
func (r *Reader) Int64() int64 {
	if r.err != nil {
		return 0
	}
	// Most numbers are from 0 to 63. Their varint is one byte, in which bit 7 (more follows) and bit 0 (negative) are clear.
	// The other six bits are the number.
	if len(r.unread) > 0 && r.unread[0]&0x81 == 0 {
		n := int64(r.unread[0] >> 1)
		r.unread = r.unread[1:]
		return n
	}
	if len(r.unread) < binary.MaxVarintLen64 {
		r.fill(binary.MaxVarintLen64)
	}
	n, size := binary.Varint(r.unread)
	if size <= 0 { // Either the stream ends within the number, or the number overflows.
		r.Fail(cmp.Or(r.end, errors.New("it has a number of more than 64 bits")))
		return 0
	}
	r.unread = r.unread[size:]
	return n
}

// Int reads a number.
func (r *Reader) Int() int { return int(r.Int64()) }

// Bool reads a number that is 0 or 1.
func (r *Reader) Bool() bool { return r.UpTo(1) == 1 }

// UpTo reads a number from 0 to most. Any other is an error, and gives 0.
func (r *Reader) UpTo(most int) int {
	n := r.Int()
	if n < 0 || n > most {
		r.Fail(fmt.Errorf("it has the number %d, where one from 0 to %d is expected", n, most))
		return 0
	}
	return n
}

// maxLength is the most bytes of a text, and the most texts of a list.
const maxLength = 1 << 30

// Text reads a text.
func (r *Reader) Text() string {
	left := r.UpTo(maxLength)
	if left <= len(r.buffer) {
		return string(r.take(left))
	}
	// A longer text is read one buffer at a time, so a damaged length allocates no more than the stream really has.
	var text strings.Builder
	for ; left > 0 && r.err == nil; left -= len(r.buffer) {
		text.Write(r.take(min(left, len(r.buffer))))
	}
	return text.String()
}

// Bytes reads a text and returns it. It overwrites the memory of dst, as far as that suffices.
func (r *Reader) Bytes(dst []byte) []byte {
	dst = dst[:0]
	for left := r.UpTo(maxLength); left > 0 && r.err == nil; left -= len(r.buffer) {
		dst = append(dst, r.take(min(left, len(r.buffer)))...)
	}
	return dst
}

// Texts reads a list, which is nil if it is empty.
func (r *Reader) Texts() []string {
	var texts []string
	for left := r.UpTo(maxLength); left > 0 && r.err == nil; left-- {
		texts = append(texts, r.Text())
	}
	return texts
}

// Fixed fills dst with bytes that Writer.Fixed has written.
func (r *Reader) Fixed(dst []byte) {
	// take cannot return more than the buffer holds. The readers of spill.go have the smallest buffers, of runBufferBytes bytes.
	for piece := range slices.Chunk(dst, runBufferBytes) {
		copy(piece, r.take(len(piece)))
	}
}

// Close returns the first error. It fails unless the stream ends here with the right checksum.
func (r *Reader) Close() error {
	if r.err != nil {
		return r.err
	}
	r.fill(1) // This makes the decompressor reach its end, where it checks the checksum.
	switch {
	case len(r.unread) > 0:
		return errors.New("there is more after its end")
	case r.end == io.EOF:
		return nil
	}
	return r.end
}
