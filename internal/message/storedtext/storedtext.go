// Package storedtext recognises the sentences that packs and results store as plain text, without a code.
//
// It is the only place that may look at the program's own words. Files of earlier releases have these words, so they cannot change.
// Everything that is not read from such a file carries an event.Code or a type instead.
package storedtext

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
)

// The words by which a stored note is known.
const (
	NotComparable = "scores are not comparable with published ones: "
	Uncertain     = ", but that is not certain"
	SimilarLabels = "labels that differ only by case or punctuation are different classes; spell them alike if they mean one: "
	leftOutColumn = "left_out"
)

// CodeOf returns the code of a stored note on a dataset, or "".
func CodeOf(note string) event.Code {
	switch {
	case strings.Contains(note, NotComparable):
		return event.NotComparable
	case strings.Contains(note, Uncertain):
		return event.Uncertain
	case strings.Contains(note, SimilarLabels):
		return event.SimilarLabels
	}
	return ""
}

// With returns the stored notes that have the given code.
func With(code event.Code, notes []string) []string {
	return slices.DeleteFunc(slices.Clone(notes), func(note string) bool { return CodeOf(note) != code })
}

// Includes reports whether the notes on a dataset have a note, also as one that a pack has stored and repeats behind a prefix.
func Includes(notes []string, note string) bool {
	return slices.ContainsFunc(notes, func(text string) bool { return strings.HasSuffix(text, note) })
}

// NamesLeftOutColumn reports whether a note of a pack says that the column left_out has excluded images.
func NamesLeftOutColumn(note string) bool { return strings.Contains(note, leftOutColumn) }

// IsAboutThreshold reports whether a warning of a result is about the rates of the tested threshold.
// Impostors are images of unknown classes, which the threshold should reject. Earlier releases called them strangers.
func IsAboutThreshold(warning string) bool {
	begins := func(words string) bool { return strings.HasPrefix(warning, words) }
	return slices.ContainsFunc([]string{"the threshold ", "the impostors are ", "the strangers are "}, begins)
}

var glossaryTerms = strings.NewReplacer("known classes", "seen classes", "new classes", "unseen classes")

// InGlossaryTerms rewords, within a text, the description of a test that a result has stored. Stored results say "known" and "new"
// classes, as the output for scripts does, where the manual's glossary says "seen" and "unseen".
func InGlossaryTerms(text, description string) string {
	return strings.Replace(text, description, glossaryTerms.Replace(description), 1)
}
