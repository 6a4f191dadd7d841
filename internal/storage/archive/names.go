package archive

import (
	"archive/zip"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"unicode/utf8"
)

// Some archivers on Windows separate folders by backslashes, and many write names in the system's code page without saying
// which. Such names keep their bytes, because a guess could make two names one. In the double-byte code pages (Shift JIS, GBK,
// Big5), the second byte of a character can have the value of a backslash.

// zipNames returns the names of the members of a zip, separated by slashes.
func zipNames(files []*zip.File) []string {
	singleByte := make([]string, len(files))
	doubleByte := make([]string, len(files))
	for i, file := range files {
		name := unicodePath(&file.FileHeader)
		singleByte[i] = withSlashes(name)
		doubleByte[i] = doubleByteWithSlashes(name)
	}

	// The wrong reading cuts or joins some folders, which puts their files at another depth than the others.
	if countDepths(doubleByte) < countDepths(singleByte) {
		return doubleByte
	}
	return singleByte
}

// withSlashes replaces the backslashes of a name, unless it is in a code page and has slashes already.
func withSlashes(name string) string {
	if !utf8.ValidString(name) && strings.Contains(name, "/") {
		return name
	}
	return strings.ReplaceAll(name, `\`, "/")
}

// doubleByteWithSlashes is withSlashes for a double-byte code page, in which a byte above 0x80 begins a character of two.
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

// unicodePath returns the name in a member's Unicode Path field (APPNOTE.TXT, 4.6.9), or else its plain name. The field has a
// version, the CRC-32 of the plain name for which it was written, and the name in UTF-8.
func unicodePath(h *zip.FileHeader) string {
	const tag, version = 0x7075, 1
	for extra := h.Extra; len(extra) >= 4; {
		end := 4 + int(binary.LittleEndian.Uint16(extra[2:]))
		if end > len(extra) {
			break
		}
		field := extra[4:end]
		if binary.LittleEndian.Uint16(extra) == tag && len(field) > 5 && field[0] == version {
			current := binary.LittleEndian.Uint32(field[1:]) == crc32.ChecksumIEEE([]byte(h.Name))
			if current && utf8.Valid(field[5:]) {
				return string(field[5:])
			}
		}
		extra = extra[end:]
	}
	return h.Name
}
