package formats

import (
	"encoding/csv"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/columns"
)

// maxPreamble is the number of lines that may stand above the header of a table.
const maxPreamble = 100

// headerLine says where the header of a CSV file is.
type headerLine struct {
	above     int // number of lines above the header
	separator rune
	score     int // result of headerScore for the header; 0 if no line looks like one
	// rowLike is the number of a line above the header that has as many cells as the header, and so may be a row; 0 if none has.
	rowLike int
}

// findHeader looks for the header among the first lines of a table, below any title, comments and empty lines. It is the first of the
// lines that name the most columns, and never stands below the line of an image. If no line names a column of paths, it is the first line,
// or the one below Excel's hint. In this table, above is 2:
//
//	# exported on Monday
//	sep=;
//	path;label
//	cats/1.jpg;cat
func (r *Request) findHeader(lines []string) headerLine {
	best := headerLine{separator: ','}
	separators := "|\t;," // Excel writes semicolons where a comma is the decimal sign
	for i, line := range lines[:min(len(lines), maxPreamble+1)] {
		// Excel's line sep=; above the header names the separator, and no other is tried after it.
		hinted, isExcelHint := strings.CutPrefix(strings.Trim(line, " \r\n\""), "sep=")
		if isExcelHint && len(hinted) == 1 && best.score == 0 {
			separators = hinted
			best = headerLine{above: i + 1, separator: rune(hinted[0])}
			continue
		}
		if isImageRow(line, separators) {
			break
		}
		for _, separator := range separators {
			if score := r.headerScore(cellsOf(line, separator)); score > best.score {
				best = headerLine{above: i, separator: separator, score: score}
			}
		}
	}
	if best.score == 0 {
		return best
	}
	width := len(cellsOf(lines[best.above], best.separator))
	// Lines count from 1, so IndexFunc's -1 becomes the 0 that stands for none.
	best.rowLike = 1 + slices.IndexFunc(lines[:best.above], func(line string) bool {
		cells := cellsOf(line, best.separator)
		return width > 1 && countFilled(cells) == width && !isComment(cells[0])
	})
	return best
}

// headerScore rates how much a line's cells look like a header. It grows with the number of columns that they name. It is 0 if no cell
// names the column of paths, and 1 for a comment or a single cell.
func (r *Request) headerScore(cells []string) int {
	recognised := r.Find(cells, columns.LoneCategory) // the columns whose names have a meaning, such as path, label or split
	switch {
	case !recognised.Has(columns.Path):
		return 0
	case isComment(cells[0]) || countFilled(cells) == 1:
		return 1
	}
	return 1 + len(recognised.At)
}

// isImageRow reports whether one of the separators splits a line into several cells, of which one names an image file. A comment is
// no such row.
func isImageRow(line, separators string) bool {
	namesImage := func(cell string) bool { return codec.IsImageName(strings.TrimSpace(cell)) }
	for _, separator := range separators {
		cells := cellsOf(line, separator)
		if countFilled(cells) > 1 && !isComment(cells[0]) && slices.ContainsFunc(cells, namesImage) {
			return true
		}
	}
	return false
}

// isComment reports whether a first cell begins a comment. A lone # names the column of row numbers.
func isComment(cell string) bool {
	cell = strings.TrimSpace(cell)
	return len(cell) > 1 && cell[0] == '#'
}

// cellsOf splits a line. It returns nil if the line is empty or no valid CSV.
func cellsOf(line string, separator rune) []string {
	reader := csv.NewReader(strings.NewReader(line))
	reader.Comma = separator
	cells, err := reader.Read()
	if err != nil {
		return nil
	}
	return cells
}

// countFilled counts the cells that are not blank.
func countFilled(cells []string) (n int) {
	for _, cell := range cells {
		if strings.TrimSpace(cell) != "" {
			n++
		}
	}
	return n
}
