// Package textfile opens the text that users save: tables, lists, label files and recipes.
//
// Text is in UTF-8, or in UTF-16 with a byte-order mark, and its lines end in LF, CRLF or CR. No code page is guessed, since a
// wrong guess would rename classes. File paths need not be valid text, so a reader of tables or lists checks everything except
// the paths.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding is the error for bytes that are not text. In a message, it follows the file and the line.
var ErrEncoding = errors.New(`the text is not in UTF-8; save the file in UTF-8 (for a table, Excel calls it "CSV UTF-8")`)

// decoders returns the stages that turn a file into UTF-8 with LF, without a byte-order mark. Invalid UTF-8 passes unchanged.
func decoders() [2]transform.Transformer {
	return [2]transform.Transformer{unicode.BOMOverride(transform.Nop), lineEnds{}}
}

// NewReader returns the text of a file. The caller passes what it reads to Check.
func NewReader(file io.Reader) io.Reader {
	for _, decoder := range decoders() {
		file = transform.NewReader(file, decoder)
	}
	return file
}

// Decode returns the text of a file that is in memory, and the result of Check. The text is whole even with an error.
func Decode(name string, data []byte) (string, error) {
	for _, decoder := range decoders() {
		data, _, _ = transform.Bytes(decoder, data) // No stage fails on a whole file.
	}
	text := string(data)
	return text, Check(name, 1, text)
}

// Valid reports whether decoded bytes are text. Zero bytes are not: they are what UTF-16 without a byte-order mark looks like.
func Valid(text string) bool {
	return utf8.ValidString(text) && !strings.Contains(text, "\x00")
}

// Check returns an ErrEncoding that names the first line that is not Valid, or nil. name is the file's name, and first is the
// number of the line at which text begins.
func Check(name string, first int, text string) error {
	line := first
	for piece := range strings.Lines(text) {
		if strings.Contains(piece, "\x00") {
			return fmt.Errorf("%s:%d: %w; this line has a zero byte, which no text has", name, line, ErrEncoding)
		}
		if !Valid(piece) {
			return fmt.Errorf("%s:%d: %w", name, line, ErrEncoding)
		}
		line++
	}
	return nil
}

// lineEnds replaces CRLF and CR by LF. CR CR LF, which a program on Windows writes if it translates CRLF again, is one line end too.
type lineEnds struct{ transform.NopResetter }

func (lineEnds) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	const doubled = "\r\r\n"
	for {
		plain, _, found := bytes.Cut(src[nSrc:], []byte("\r"))
		n := copy(dst[nDst:], plain)
		nDst += n
		nSrc += n
		switch rest := src[nSrc:]; {
		case n < len(plain) || found && nDst == len(dst):
			return nDst, nSrc, transform.ErrShortDst
		case !found:
			return nDst, nSrc, nil
		// The next bytes decide which line end this CR begins, and they have not arrived yet.
		case len(rest) < len(doubled) && !atEOF:
			return nDst, nSrc, transform.ErrShortSrc
		case bytes.HasPrefix(rest, []byte(doubled)):
			nSrc += len(doubled)
		case bytes.HasPrefix(rest, []byte("\r\n")):
			nSrc += len("\r\n")
		default:
			nSrc++
		}
		dst[nDst] = '\n'
		nDst++
	}
}
