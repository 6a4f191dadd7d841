package archive

import (
	"archive/zip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/japanese"
)

// Some archivers on Windows separate folders by backslashes, and many write names in the system's code page without saying
// which. Such names keep their bytes, because a guess could make two names one. In the double-byte code pages (Shift JIS, GBK,
// Big5), the second byte of a character can have the value of a backslash.

// zipNames returns the names of the members of a zip, separated by slashes.
func (t *Tree) zipNames(files []*zip.File) ([]string, error) {
	names := make([]string, len(files))
	for i, file := range files {
		names[i] = unicodePath(&file.FileHeader)
	}
	// The caller may supply its own conversion of the names, which replaces the check below.
	if t.ZipNames != nil {
		return t.ZipNames(names), nil
	}
	for i, name := range names {
		if isAmbiguous(name) {
			return nil, fmt.Errorf("the name %q can be read in two ways: it is not in UTF-8, so its backslash may end a folder or be half of a character; "+
				"unpack the archive with its code page, and give the folder", name)
		}
		names[i] = withSlashes(name)
	}
	return names, nil
}

// withSlashes replaces the backslashes in a name with slashes, unless the name is not UTF-8 and has slashes already.
func withSlashes(name string) string {
	if !utf8.ValidString(name) && strings.Contains(name, "/") {
		return name
	}
	return strings.ReplaceAll(name, `\`, "/")
}

// isAmbiguous reports whether withSlashes would replace a backslash that is the second byte of a character in a double-byte code page.
func isAmbiguous(name string) bool {
	if utf8.ValidString(name) || strings.Contains(name, "/") {
		return false
	}
	return hasBackslashInBytePair(name) || hasBackslashInShiftJISCharacter(name)
}

// hasBackslashInShiftJISCharacter reports whether a name is valid Shift JIS in which a backslash is the second byte of a character.
// Shift JIS pairs bytes differently from GBK and Big5, since its half-width katakana (0xA1 to 0xDF) are single bytes.
func hasBackslashInShiftJISCharacter(name string) bool {
	decoded, err := japanese.ShiftJIS.NewDecoder().String(name)
	isValid := err == nil && !strings.ContainsRune(decoded, utf8.RuneError)
	return isValid && strings.Count(decoded, `\`) < strings.Count(name, `\`)
}

// hasBackslashInBytePair reports whether a backslash is the second byte of a character if every byte above 0x80 begins a character of
// two bytes, as in GBK and Big5.
func hasBackslashInBytePair(name string) bool {
	for i := 0; i+1 < len(name); i++ {
		if name[i] > 0x80 {
			i++
			if name[i] == '\\' {
				return true
			}
		}
	}
	return false
}

// unicodePath returns the name in a member's Unicode Path field (APPNOTE.TXT, 4.6.9), or else its plain name. The field has a
// version, the CRC-32 of the plain name for which it was written, and the name in UTF-8.
func unicodePath(h *zip.FileHeader) string {
	const tag, version = 0x7075, 1
	const crcAt, nameAt = 1, 5 // offsets in the field
	// Each extra field has a tag of 2 bytes, a length of 2 bytes, and then its data.
	for extra := h.Extra; len(extra) >= 4; {
		end := 4 + int(binary.LittleEndian.Uint16(extra[2:]))
		if end > len(extra) {
			break
		}
		field := extra[4:end]
		if binary.LittleEndian.Uint16(extra) == tag && len(field) > nameAt && field[0] == version {
			upToDate := binary.LittleEndian.Uint32(field[crcAt:]) == crc32.ChecksumIEEE([]byte(h.Name))
			if upToDate && utf8.Valid(field[nameAt:]) {
				return string(field[nameAt:])
			}
		}
		extra = extra[end:]
	}
	return h.Name
}
