package recipe

import (
	"cmp"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Suggestion names the known word nearest to what was written, as the end of an error, if one is near enough to be a slip; else it is "".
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

// nearest suggests one of the words of a choice.
func nearest(f field, word string) string {
	known := f.shownChoices()
	return cmp.Or(Suggestion(word, known), architecture(word, known))
}
