package rows

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/metrixml/metrix/internal/message/storedtext"
)

// Labels that differ only by case, width or punctuation may be typing errors. They stay apart, as a and A can be two classes.
// This file makes a note on them. Each label becomes an entry that begins with its loose form, so that sorting the entries brings
// similar labels together, also in an external sort. For example, "Red Fox" has the entry "redfox\x00Red Fox".

// looseForm returns a label without what people type in several ways: case, punctuation, blanks and the width of letters. A
// separator between two digits stays, as 1-12 is not 11-2, and so does the sign of a number.
func looseForm(label string) string {
	folded := strings.ToLower(label)
	if !isPlainLabel(label) {
		folded = cases.Fold().String(norm.NFKC.String(label))
	}
	var b strings.Builder
	var kept, dropped rune // the last character that was kept, and the last that was dropped since; 0 if there is none
	for _, r := range folded {
		if unicode.IsPunct(r) || unicode.IsSpace(r) || unicode.IsControl(r) {
			dropped = r
			continue
		}
		if unicode.IsDigit(r) {
			followsSeparator := unicode.IsDigit(kept) && dropped != 0
			followsSign := kept == 0 && dropped == '-'
			if followsSeparator || followsSign {
				b.WriteByte('-')
			}
		}
		b.WriteRune(r)
		kept, dropped = r, 0
	}
	return b.String()
}

// SimilarEntries returns the sorted entries of some labels for NoteSimilar. An entry is the loose form, a zero byte and the label.
func SimilarEntries(labels []string) []string {
	var entries []string
	for i, label := range labels {
		isRepeated := i > 0 && label == labels[i-1]
		if isRepeated || !utf8.ValidString(label) {
			continue
		}
		label = Canonical(label)
		if key := looseForm(label); key != "" {
			entries = append(entries, key+"\x00"+label)
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// NoteSimilar returns the note on the similar labels among some sorted entries, which may repeat. It is empty if there are none.
func NoteSimilar(entries iter.Seq[string]) string {
	const few = 5 // most groups that the note names, and most labels of each
	// A key is a loose form, and a group is two or more labels with the same key.
	var groups [][]string
	unnamedGroups := 0
	lastKey, lastLabel := "", ""
	spellings := 0 // the number of different labels with the current key so far
	for entry := range entries {
		key, label, _ := strings.Cut(entry, "\x00")
		if key != lastKey {
			spellings = 0
		} else if label == lastLabel {
			continue
		}
		spellings++
		// The second spelling of a key begins a group, and further ones join it. Groups beyond the first few are only counted.
		switch {
		case spellings == 2 && len(groups) < few:
			groups = append(groups, []string{lastLabel, label})
		case spellings == 2:
			unnamedGroups++
		case spellings > 2 && spellings <= few && unnamedGroups == 0: // the current group is the last of groups
			groups[len(groups)-1] = append(groups[len(groups)-1], label)
		}
		lastKey, lastLabel = key, label
	}
	if len(groups) == 0 {
		return ""
	}
	var texts []string
	for _, labels := range groups {
		texts = append(texts, fmt.Sprintf("%q", labels))
	}
	note := storedtext.SimilarLabels + strings.Join(texts, ", ")
	if unnamedGroups > 0 {
		note += fmt.Sprintf(" and %d more", unnamedGroups)
	}
	return note
}
