package archive

import (
	"archive/zip"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackslashesSeparateFoldersButDoNotCutCharacters(t *testing.T) {
	for name, c := range map[string]struct{ stored, want []string }{
		"UTF-8":                  {[]string{`靴\1.jpg`}, []string{"靴/1.jpg"}},
		"Shift JIS":              {[]string{"\x83\\\x83t/1.jpg", "\x95\\/1.jpg"}, []string{"\x83\\\x83t/1.jpg", "\x95\\/1.jpg"}},
		"GBK with backslashes":   {[]string{"\xb0\xfc\\1.jpg"}, []string{"\xb0\xfc/1.jpg"}},
		"CP437 with backslashes": {[]string{"M\x81ller\\1.jpg"}, []string{"M\x81ller/1.jpg"}},
	} {
		names, err := new(Tree).zipNames(zipFiles(c.stored...))
		require.NoError(t, err, name)
		require.Equal(t, c.want, names, name)
	}
}

func zipFiles(names ...string) (files []*zip.File) {
	for _, name := range names {
		files = append(files, &zip.File{FileHeader: zip.FileHeader{Name: name}})
	}
	return files
}

func TestANameWithTwoReadingsIsRefused(t *testing.T) {
	for _, name := range []string{"\x83\\_1.jpg", "\x83\\\x83t\\1.jpg", "caf\x82\\1.jpg", "\xb1\x95\\_1.jpg"} {
		files := zipFiles(`a\1.jpg`, name)
		_, err := new(Tree).zipNames(files)
		require.ErrorContains(t, err, "can be read in two ways: it is not in UTF-8")

		told := &Tree{ZipNames: func(names []string) []string { return names }}
		names, err := told.Merged("/").zipNames(files)
		require.NoError(t, err)
		require.Equal(t, name, names[1])
	}
}

func unicodePathField(plain, unicode string) []byte {
	field := []byte{0x55, 0x54, 1, 0, 0, 0x75, 0x70, byte(5 + len(unicode)), 0, 1} // Another field comes first.
	return append(binary.LittleEndian.AppendUint32(field, crc32.ChecksumIEEE([]byte(plain))), unicode...)
}

func TestTheUnicodePathCountsUnlessTheMemberWasRenamed(t *testing.T) {
	require.Equal(t, "鞋/1.jpg", unicodePath(&zip.FileHeader{Name: "?/1.jpg", Extra: unicodePathField("?/1.jpg", "鞋/1.jpg")}))
	require.Equal(t, "a/1.jpg", unicodePath(&zip.FileHeader{Name: "a/1.jpg", Extra: unicodePathField("?/1.jpg", "鞋/1.jpg")}))
}

func TestANameIsFoundAsTextUnlessAnotherHasThatText(t *testing.T) {
	data, err := read(t, "zip", zipOf("\xb0\xfc/1"), "%B0%FC/1")
	require.NoError(t, err)
	require.Equal(t, "content", string(data))
	for _, names := range [][]string{{"\xb0/1", "%B0/2"}, {"%B0/2", "\xb0/1"}} {
		_, err = read(t, "zip", zipOf(names...), "%B0/2")
		require.ErrorContains(t, err, "duplicate")
	}
}

func FuzzZipNames(f *testing.F) {
	f.Add("\x83\\\x83t\\1.jpg", unicodePathField("\x83\\\x83t\\1.jpg", "ソフ/1.jpg"))
	f.Fuzz(func(t *testing.T, name string, extra []byte) {
		names, err := new(Tree).zipNames([]*zip.File{{FileHeader: zip.FileHeader{Name: name, Extra: extra}}})
		require.True(t, err != nil || name == "" || names[0] != "")
	})
}
