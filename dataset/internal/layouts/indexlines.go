package layouts

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// maxIndexLine is the longest line of an index, in bytes. The longest line of SOP has 60.
const maxIndexLine = 4096

// readLines calls use with each line of an index that is not blank, trimmed of white space. Errors begin with name and the line number.
// Unless verbatim is set, everything but the path of an image must be valid text.
func readLines(r io.Reader, name string, verbatim bool, use func(text string) error) error {
	lines := bufio.NewScanner(textfile.NewReader(r))
	lines.Buffer(nil, maxIndexLine+2)
	line := 1
	for ; lines.Scan(); line++ {
		text := strings.TrimSpace(lines.Text())
		if text == "" {
			continue
		}
		if !verbatim && !textfile.Valid(text) {
			_, rest := formats.CutImage(text)
			if err := textfile.Check(name, line, rest); err != nil {
				return err
			}
		}
		if err := use(text); err != nil {
			return fmt.Errorf("%s:%d: %w", name, line, err)
		}
	}
	err := lines.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		err = fmt.Errorf("%s:%d: the line is longer than %d bytes; this is not an index", name, line, maxIndexLine)
	}
	return err
}

// readLinesOf is readLines of a file.
func (r Reader) readLinesOf(file string, use func(text string) error) error {
	f, err := r.openIndexFile(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return readLines(f, file, r.Verbatim, use)
}

// cutNumber cuts the first word off a line and parses it as a whole number, which must be least or more. what names it in errors.
func cutNumber(text, what string, least int64) (n int64, rest string, err error) {
	word := text
	if i := strings.IndexAny(text, " \t"); i >= 0 {
		word, rest = text[:i], strings.TrimSpace(text[i:])
	}
	n, err = strconv.ParseInt(word, 10, 64)
	if err != nil || n < least {
		return 0, "", fmt.Errorf("the %s is %q; it must be a whole number of %d or more", what, phrase.Clip(word), least)
	}
	return n, rest, nil
}
