package formats

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// A list has a line "path label" for each image, and needs no header. As in Caffe, the label is the last word, so a path may have spaces:
//
//	# photos of March
//	cats/1.jpg 0
//	old dogs/2.jpg 1
//
// In this file, the parameter file is the path of the list, and r.Tree.Finds(file, path) reports whether a path in it leads to a file.
// A Request (formats.go) is what a format reads from. The format announces its columns to r.Begin, and gives each record to r.Yield.

// blanks separate the words of a list.
const blanks = " \t"

// LooksLikeTable reports whether a file, whatever its name, begins like a list, with a header of several columns, or with a row of a
// table that has no header.
func LooksLikeTable(tree listing.FS, file string) bool {
	f, _, err := tree.Open(file)
	if err != nil {
		return false // Opening the file as something else reports the error.
	}
	defer f.Close()
	// textfile.NewReader decodes the text. A NUL in its first lines shows a binary file.
	leadingLines, err := firstLines(bufio.NewReaderSize(textfile.NewReader(f), readAhead))
	if err != nil || strings.Contains(strings.Join(leadingLines, ""), "\x00") {
		return false
	}
	r := &Request{Tree: tree}
	// A score above 1 means a header of several cells that names the column of paths.
	return r.findHeader(leadingLines).score > 1 || r.findList(leadingLines, file) >= 0 || isRowWithImage(leadingLines[0])
}

// isRowWithImage reports whether a line has an image as one of its cells, and is neither a comment nor YAML.
func isRowWithImage(line string) bool {
	cells := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(",;|\t", r) })
	return !isBlankOrComment(line) && !isYAML(line) && slices.ContainsFunc(cells, HasImageExtension)
}

// findList returns the number of lines above the first image of a list, or -1 if the lines are not the beginning of a list.
func (r *Request) findList(lines []string, file string) int {
	lines = lines[:min(len(lines), maxPreamble+1)] // At most maxPreamble lines may stand above the first image.
	if above := slices.IndexFunc(lines, isListLine); above >= 0 {
		return above
	}
	// Without extensions, only the existence of the files shows that the words are paths.
	above := slices.IndexFunc(lines, func(line string) bool { return !isBlankOrComment(line) })
	if above < 0 || isYAML(lines[above]) {
		return -1
	}
	path, label := cutLabel(lines[above])
	// A line with further fields also counts as that of a list, so that readList can say what is wrong with it.
	if label != "" && (r.Tree.Finds(file, path) || r.hasFileAmongWords(file, path)) {
		return above
	}
	return -1
}

// isListLine reports whether a line has the name of an image and a further word, and is neither CSV nor YAML.
func isListLine(line string) bool {
	if len(strings.Fields(line)) < 2 || isBlankOrComment(line) || isYAML(line) {
		return false
	}
	image, rest := CutImage(line)
	// If the line ends with the image's name, it might be a row of a CSV file. It counts only if it has none of CSV's separators.
	if rest == "" {
		return !strings.ContainsAny(line, ",;|")
	}
	return image != ""
}

// isYAML reports whether a line begins with a key of YAML, as in a recipe that was given in place of a list. The line must not be
// blank.
func isYAML(line string) bool { return strings.HasSuffix(strings.Fields(line)[0], ":") }

// isBlankOrComment reports whether a list skips a line. A line that begins with # is a comment, unless a word in it is named
// like an image and no blank follows the #. So a path may begin with #.
func isBlankOrComment(line string) bool {
	words := strings.Fields(line)
	if len(words) == 0 || words[0] == "#" {
		return true
	}
	return words[0][0] == '#' && !slices.ContainsFunc(words, HasImageExtension)
}

// HasImageExtension reports whether a cell or a word is named like an image, also in a format that is not read.
func HasImageExtension(text string) bool { return codec.Named(strings.TrimSpace(text)) != nil }

// CutImage cuts a line after its last word with the extension of an image. If it has none, all of it is the rest.
// For "old dogs/2.jpg 1 left", it returns "old dogs/2.jpg" and "1 left".
func CutImage(line string) (image, rest string) {
	line = strings.TrimSpace(line)
	for image = line; image != ""; { // Each round drops the last word.
		start := strings.LastIndexAny(image, blanks) + 1
		if HasImageExtension(image[start:]) {
			break
		}
		image = strings.TrimRight(image[:start], blanks)
	}
	return image, strings.TrimSpace(line[len(image):])
}

// cutLabel returns the path and the label of a line. A line that ends with an image has no label.
func cutLabel(line string) (path, label string) {
	line = strings.TrimSpace(line)
	blank := strings.LastIndexAny(line, blanks)
	if blank < 0 || HasImageExtension(line[blank+1:]) {
		return line, ""
	}
	return strings.TrimSpace(line[:blank]), line[blank+1:]
}

// readList reads a list. above is the number of lines above its first image.
func readList(r *Request, text io.Reader, file string, above int) error {
	// A list gets the two columns of a table. HandWritten says that people have chosen the keys, as in a CSV file. Both columns are
	// always read, so the columns that Begin asks for do not matter.
	h := &Header{Keys: []string{columns.Path, columns.Label}, HandWritten: true}
	if _, err := r.Begin(h); err != nil {
		return err
	}
	cells := make([]string, len(h.Keys)) // All records share this slice, since a record's cells are valid only until the next.
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, rows.MaxTableLine)
	lineNumber := 1
	for ; lines.Scan(); lineNumber++ {
		var err error
		switch line := lines.Text(); {
		case lineNumber <= above || isBlankOrComment(line):
			err = r.skipLine(file, lineNumber, line)
		default:
			cells[0], cells[1] = cutLabel(line)
			isFirstImage := lineNumber == above+1
			if r.hasFurtherFields(file, cells[0], isFirstImage) {
				return fmt.Errorf(`%s:%d: the line %q is not just "path label"; for other fields, or labels with spaces, separate the cells by commas or tabs, `+
					"and name the columns in a first line such as path,label,camera", file, lineNumber, phrase.Clip(line))
			}
			err = r.Yield(Record{Header: h, Number: lineNumber, Cells: cells})
		}
		if err != nil {
			return err
		}
	}
	err := lines.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		err = fmt.Errorf("the line is longer than the limit of %d KiB", rows.MaxTableLine>>10)
	}
	if err != nil {
		return fmt.Errorf("%s:%d: %w", file, lineNumber, err)
	}
	return nil
}

// skipLine checks a line of a list that has no image. The first such line that is neither a comment nor a header of two columns
// gets a note. The error says that the line has bytes that are not text.
func (r *Request) skipLine(file string, number int, line string) error {
	words := strings.Fields(line)
	// Find recognises columns by their names. NoColumn keeps it from taking an unknown column for the label.
	isHeader := len(words) == 2 && r.Find(words, columns.NoColumn).Has(columns.Path)
	if !isBlankOrComment(line) && !isHeader {
		text := fmt.Sprintf("line %d of %s, %q, stands above the first image, and is not read", number, filepath.Base(file), phrase.Clip(line))
		// Join keeps only the first note of a topic.
		r.Notes.Join(phrase.Note{Topic: "above the list " + file, Text: text})
	}
	return r.checkText(file, number, line)
}

// hasFurtherFields reports whether the blanks in path, the text before a label, separate fields and are not part of a file name.
// All lines of a list have the same fields, so the words are looked up on the disk only for the first line.
func (r *Request) hasFurtherFields(file, path string, isFirst bool) bool {
	blank := strings.LastIndexAny(path, blanks)
	if blank < 0 {
		return false
	}
	innerImage, _ := CutImage(path[:blank]) // This is empty unless a word before the last is named like an image.
	// The blanks are suspect if an image's name stands before one, if there is a tab, or if some of the words name a file. A file
	// with the whole path as its name clears the suspicion.
	suspect := innerImage != "" || strings.Contains(path, "\t") || isFirst && r.hasFileAmongWords(file, path)
	return suspect && !r.Tree.Finds(file, path)
}

// hasFileAmongWords reports whether the text before or after one of the first blanks of a path names a file.
func (r *Request) hasFileAmongWords(file, path string) bool {
	const mostWords = 8
	words := strings.Fields(path)
	for k := 1; k < min(len(words), mostWords); k++ {
		if r.Tree.Finds(file, strings.Join(words[:k], " ")) || r.Tree.Finds(file, strings.Join(words[k:], " ")) {
			return true
		}
	}
	return false
}
