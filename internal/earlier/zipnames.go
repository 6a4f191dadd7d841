package earlier

import (
	"strings"
	"unicode/utf8"
)

// Some archivers on Windows separate folders by backslashes, and write names in the system's code page without saying which. In the
// double-byte code pages (Shift JIS, GBK, Big5), the second byte of a character can have the value of a backslash.

// GuessZipNames returns the names of the members of a zip with slashes, as 0.7.0 has guessed them.
func GuessZipNames(names []string) []string {
	singleByte := make([]string, len(names))
	doubleByte := make([]string, len(names))
	for i, name := range names {
		singleByte[i] = withSlashes(name)
		doubleByte[i] = doubleByteWithSlashes(name)
	}

	// The wrong reading cuts or joins some folders, which puts their files at another depth than the others.
	if countDepths(doubleByte) < countDepths(singleByte) {
		return doubleByte
	}
	return singleByte
}

// withSlashes replaces the backslashes in a name with slashes, unless the name is not UTF-8 and has slashes already.
func withSlashes(name string) string {
	if !utf8.ValidString(name) && strings.Contains(name, "/") {
		return name
	}
	return strings.ReplaceAll(name, `\`, "/")
}

// doubleByteWithSlashes is withSlashes for a double-byte code page, in which a byte above 0x80 begins a two-byte character.
func doubleByteWithSlashes(name string) string {
	if utf8.ValidString(name) {
		return withSlashes(name)
	}
	out := []byte(name)
	for i := 0; i < len(out); i++ {
		if out[i] > 0x80 {
			i++
		} else if out[i] == '\\' {
			out[i] = '/'
		}
	}
	return string(out)
}

// countDepths returns at how many different depths the files with these names lie.
func countDepths(names []string) int {
	depths := map[int]bool{}
	for _, name := range names {
		if !strings.HasSuffix(name, "/") && !strings.HasSuffix(name, `\`) {
			depths[strings.Count(name, "/")] = true
		}
	}
	return len(depths)
}
