package dataset

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// canonical returns a label as one reads it: letters and their accents as one character, one blank between words, and nothing
// that cannot be seen. Texts copied from pages or written on a Mac differ in these, and look the same.
func canonical(label string) string {
	label = strings.Map(func(r rune) rune {
		switch r {
		case '\u00ad', '\u200b', '\u200e', '\u200f', '\u2060', '\ufeff': // soft hyphen, width 0, directions, byte order mark
			return -1
		}
		if unicode.IsControl(r) && !unicode.IsSpace(r) {
			return -1
		}
		return r
	}, norm.NFC.String(label))
	return strings.Join(strings.Fields(label), " ")
}

// alike is what Set.Corrections calls the work of unify.
const alike = "equal labels"

// unify makes one class of labels that look alike, and reports whether there are any. Others keep their spelling, and so their order.
func unify(items []item) (changed bool) {
	read := map[string]string{}   // each label as one reads it
	spellings := map[string]int{} // of what one reads
	for _, it := range items {
		if name := it.class.name; read[name] == "" && name != "" {
			read[name] = canonical(name)
			spellings[read[name]]++
		}
	}
	for i := range items {
		if p := read[items[i].class.name]; spellings[p] > 1 {
			items[i].class.name, changed = p, true
		}
	}
	return changed
}

// loose returns a label without what people type in several ways: case, punctuation, blanks and the width of letters. A
// separator between two digits stays, as 1-12 is not 11-2, and so does the sign of a number.
func loose(label string) string {
	var b strings.Builder
	var last, gap rune // the last character that was kept, and the last that was dropped since
	for _, r := range cases.Fold().String(norm.NFKC.String(label)) {
		if unicode.IsPunct(r) || unicode.IsSpace(r) {
			gap = r
			continue
		}
		if unicode.IsDigit(r) && (unicode.IsDigit(last) && gap != 0 || last == 0 && gap == '-') {
			b.WriteByte('-')
		}
		b.WriteRune(r)
		last, gap = r, 0
	}
	return b.String()
}

// placeholder matches what people and programs write where the class is not known.
var placeholder = regexp.MustCompile(`(?i)^(unknown|unlabell?ed|unidentified|none|null|nan|n/a|new_individual|new_whale|-1)$`)

// placeholderLabels returns a note about such labels, if there are any.
func (s *Set) placeholderLabels() []string {
	if s.Train == nil || s.Test == nil || s.lenient {
		return nil
	}
	for _, label := range slices.Concat(s.Train.Classes, s.Test.Classes) {
		if len(label) < 16 && placeholder.MatchString(label) {
			return []string{fmt.Sprintf("the label %q is one class like any other; if it marks unidentified images, remove them or leave their label empty", label)}
		}
	}
	return nil
}

// similarLabels returns a note about classes whose labels differ only by case or punctuation, if there are any. They stay
// apart, as a and A can be two classes.
func (s *Set) similarLabels() []string {
	spellings := map[string][]string{}
	for _, label := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Train.Classes, s.Test.Classes)))) {
		if key := loose(label); key != "" {
			spellings[key] = append(spellings[key], label)
		}
	}
	var groups []string
	for _, labels := range spellings {
		if len(labels) > 1 {
			groups = append(groups, fmt.Sprintf("%q", labels))
		}
	}
	if len(groups) == 0 {
		return nil
	}
	slices.Sort(groups)
	return []string{"labels that differ only by case or punctuation are different classes; spell them alike if they mean one: " + firstOf(groups)}
}
