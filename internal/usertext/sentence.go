package usertext

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Capital returns a text with its first letter in upper case.
func Capital(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if !unicode.IsLower(first) {
		return text
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// Sentence makes a sentence of a clause.
func Sentence(clause string) string { return Capital(strings.TrimSuffix(clause, ".")) + "." }
