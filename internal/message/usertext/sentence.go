package usertext

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	startsWithWord = regexp.MustCompile(`^[a-z][a-z-]*(,? |$)`)
	endsWithWord   = regexp.MustCompile(`(^|\s)[^\s=/]*[^\s=/.!?]$`)
)

// Capital puts the first letter of a text in upper case, unless the text starts with a key, a path or the like.
func Capital(text string) string {
	if !startsWithWord.MatchString(text) {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// Sentence makes a sentence of a clause. It adds no full stop to a setting or a path, which a user may copy.
func Sentence(clause string) string {
	if endsWithWord.MatchString(clause) {
		clause += "."
	}
	return Capital(clause)
}

// Count writes a number with the singular or the plural of a phrase.
func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}
