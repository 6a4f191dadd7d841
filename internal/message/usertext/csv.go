package usertext

import (
	"bytes"
	"encoding/csv"
	"regexp"
	"slices"
	"strings"
)

// mark is the prefix that makes a spreadsheet treat a cell as text instead of computing it. The space distinguishes it from
// an apostrophe that is part of a label.
const mark = "' "

// The page of metrix audit has the same two patterns in its script.
var (
	formula  = regexp.MustCompile(`^(' |\s)*[-=+@－＝＋＠]`) // skips marks, so that a text that starts with one reads back unchanged
	negative = regexp.MustCompile(`^-\d+(\.\d+)?$`)
)

const months = `jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|nov(ember)?|dec(ember)?`

var (
	// numeric matches a text with no letters other than those of an exponent, a date or a time.
	numeric = regexp.MustCompile(`(?i)^(\PL|[\d.]e[-+]?\d|\dt\d|\d ?[ap]m|` + months + `)+$`)
	// plainInteger matches an integer that a spreadsheet shows and saves as it was written.
	plainInteger = regexp.MustCompile(`^(0|[1-9]\d{0,10})$`)
	// constant matches the truth values and the error values of a spreadsheet.
	constant = regexp.MustCompile(`(?i)^\s*(true|false|#n/a|#name\?|#(div/0|null|num|ref|value)!)\s*$`)
)

// isConverted reports whether a spreadsheet would replace a text by a number, a date or a constant that may read otherwise. A text
// that begins with an apostrophe counts too, since Gnumeric drops that.
func isConverted(text string) bool {
	isNumeric := strings.ContainsAny(text, "0123456789") && numeric.MatchString(text)
	return isNumeric && !plainInteger.MatchString(text) || constant.MatchString(text) || strings.HasPrefix(text, "'")
}

// CSV writes rows as a file in which no cell is a formula. Cell reads its cells back.
//
// names lists the indices of the columns that hold names. In those, texts such as 007, 1e-3 and 1-2 get the mark too, and Cell
// does not remove it. Columns of labels are not listed: labels are often numbers, and scripts join them with other tables.
func CSV(rows [][]string, names ...int) ([]byte, error) {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	var cells []string
	for _, row := range rows {
		cells = cells[:0]
		for i, text := range row {
			isFormula := formula.MatchString(text) && !negative.MatchString(text)
			if isFormula || slices.Contains(names, i) && isConverted(text) {
				text = mark + text
			}
			cells = append(cells, text)
		}
		if err := w.Write(cells); err != nil {
			return nil, err
		}
	}
	w.Flush()
	return b.Bytes(), w.Error()
}

// Cell returns the text of a cell of a CSV file, without blanks around it and without the mark that CSV puts before a formula.
func Cell(cell string) string {
	if text, ok := strings.CutPrefix(cell, mark); ok && formula.MatchString(text) {
		cell = text
	}
	return strings.TrimSpace(cell)
}
