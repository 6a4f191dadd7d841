package rows

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// A spreadsheet takes a cell of digits for a number, even in quotes. It keeps 15 digits, and Excel saves only six of a number that has
// twelve or more.
const keptDigits = 15

var (
	// withExponent matches what a spreadsheet makes of twelve digits or more: 4.00638E+12, or 1,23456789012346E+016.
	withExponent = regexp.MustCompile(`^-?[1-9]([.,]\d+)?[Ee]\+0?(1[1-9]|[2-9]\d)$`)
	// changeable matches long numbers, and those with leading or trailing zeros.
	changeable = regexp.MustCompile(`^(\d{12,}|0\d+|\d+\.\d*0)$`)
)

// ErrRounded is the refusal of a label with an exponent.
var ErrRounded = errors.New("is a number that a spreadsheet has rounded, which merges classes; restore its digits from the original table, " +
	"and in a spreadsheet import the labels as text")

// CheckExponent refuses a label that a spreadsheet has written with an exponent.
func CheckExponent(label string) error {
	if strings.Contains(label, "+") && withExponent.MatchString(label) {
		return fmt.Errorf("the label %s %w", phrase.Clip(label), ErrRounded)
	}
	return nil
}

// NoteRounded warns of the labels of a table that a spreadsheet seems to have rounded: long numbers that all have only zeros after the
// digits that it keeps.
func NoteRounded(items []Row, table string, notes *phrase.Notes) {
	const leastZeros = 3 // Three zeros occur by chance in one table of a thousand.
	// longNumbers has the distinct numbers of more than keptDigits digits, and zeros counts their digits beyond those.
	example, lastLabel := "", ""
	longNumbers := map[string]bool{}
	zeros := 0
	for _, it := range items {
		label := it.Class.Name
		if label == lastLabel { // This only saves time.
			continue
		}
		lastLabel = label
		isLongNumber := len(label) > keptDigits && label[0] != '0' && strings.Trim(label, "0123456789") == ""
		if !isLongNumber || longNumbers[label] {
			continue
		}
		if strings.Trim(label[keptDigits:], "0") != "" {
			return // A spreadsheet would have lost these digits, so none has rounded the table.
		}
		longNumbers[label] = true
		zeros += len(label) - keptDigits
		example = label
	}
	if zeros >= leastZeros {
		notes.Doubt("a spreadsheet may have rounded labels in "+table+", such as "+phrase.Clip(example),
			"; that merges classes, so edit the original table again, and import its labels as text")
	}
}

// NoteChangeable adds a note if a spreadsheet would change a label of some rows.
func NoteChangeable(items []Row, notes *phrase.Notes) {
	for _, it := range items {
		if changeable.MatchString(it.Class.Name) {
			notes.Add("a spreadsheet takes labels such as %s for numbers, and may change them; import the column label as text", phrase.Clip(it.Class.Name))
			return
		}
	}
}
