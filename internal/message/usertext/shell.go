package usertext

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// plainWord matches a word that needs no quotes in a shell. zsh expands a word that starts with =.
var plainWord = regexp.MustCompile(`^[\pL\pN_@%+:,./-][\pL\pN_@%+=:,./-]*$`)

// Quote writes an argument of a command that users paste into a shell. The name of a file that starts with a dash gets ./
// before it, as it would be taken for a flag.
func Quote(word string) string {
	if strings.HasPrefix(word, "-") {
		if _, err := os.Lstat(word); err == nil {
			word = "./" + word
		}
	}
	switch {
	case plainWord.MatchString(word):
		return word
	case Line(word) == word:
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var b strings.Builder // only $'...' can spell characters that must not reach a terminal
	for _, c := range []byte(word) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}
