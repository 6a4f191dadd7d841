package recipe

import (
	"cmp"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Suggestion returns " (did you mean X?)" for the end of an error, where X is the known word nearest to word. It returns "" if
// no known word is near enough to be a typo.
func Suggestion(word string, known []string) string {
	if len(word) > 64 {
		return ""
	}
	best, distance := "", 1+len(word)/3
	word = strings.ToLower(word)
	for _, k := range known {
		if d := levenshtein.ComputeDistance(word, k); d <= distance && (best == "" || d < distance) {
			best, distance = k, d
		}
	}
	if best == "" {
		return ""
	}
	return " (did you mean " + best + "?)"
}

// nearest suggests one of the valid values of a choice field for a mistyped word.
func nearest(f field, word string) string {
	known := f.shownChoices()
	return cmp.Or(Suggestion(word, known), architecture(word, known))
}
