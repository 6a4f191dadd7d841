package disk

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"
)

// Text returns a file's name or path as valid UTF-8. Archives from other systems unpack to names that are not UTF-8, which spoil
// every file that they are written to. Each invalid byte is therefore percent-encoded, as in M%FCnchen.jpg.
func Text(path string) string {
	if utf8.ValidString(path) {
		return path
	}
	var b strings.Builder
	for len(path) > 0 {
		r, size := utf8.DecodeRuneInString(path)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&b, "%%%02X", path[0])
		} else {
			b.WriteString(path[:size])
		}
		path = path[size:]
	}
	return b.String()
}

// Find reverses Text. It returns the raw path from which Text made text, if a file has that path and none has the path text itself.
// Otherwise it returns text.
func Find(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	if _, err := os.Lstat(text); err == nil {
		return text
	}
	raw := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		var c byte
		if n, _ := fmt.Sscanf(text[i:min(i+3, len(text))], "%%%02X", &c); n == 1 && c >= utf8.RuneSelf {
			raw = append(raw, c)
			i += 2
			continue
		}
		raw = append(raw, text[i])
	}
	if _, err := os.Lstat(string(raw)); err == nil && Text(string(raw)) == text {
		return string(raw)
	}
	return text
}
