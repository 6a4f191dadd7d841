// Package usertext writes file names and labels so that they stay text: in a terminal, in a shell command and in a
// spreadsheet. They come from other people, and each of the three would take some of them for instructions.
package usertext

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// control reports whether a terminal acts on r instead of showing it: it starts an escape sequence, moves the cursor, or
// changes the order of the text behind it.
func control(r rune) bool {
	return unicode.IsControl(r) || r >= '\u2028' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069'
}

// escape writes control characters, except those in keep, as JSON and YAML do inside quotes, so that these formats keep
// their meaning. It writes bytes that are not UTF-8 in the form \xfc.
func escape(text, keep string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case !control(r) || strings.ContainsRune(keep, r):
			b.WriteString(text[:size])
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		text = text[size:]
	}
	return b.String()
}

// Line escapes all control characters of a text that must stay on its line, or in its column.
func Line(text string) string { return escape(text, "") }

// writer escapes control characters and passes the text on to out.
type writer struct{ out io.Writer }

// NewWriter returns a writer that escapes all control characters but newlines and tabs. A character must not be split
// between two writes.
func NewWriter(out io.Writer) io.Writer { return writer{Raw(out)} }

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.out, escape(string(p), "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw undoes NewWriter, for the program's own escape sequences.
func Raw(out io.Writer) io.Writer {
	if w, ok := out.(writer); ok {
		return w.out
	}
	return out
}
