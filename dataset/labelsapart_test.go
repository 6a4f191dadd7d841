package dataset

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLabelsThatAreNotUTF8StayApartInJSON(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("\xb0\xfc/1.ppm", "\xc9\xa1\xc9/1.ppm", "\xd0\xac\xd0/1.ppm", "\xb1\xfc/1.ppm"))
	set := opened(t, Reading{}.Open, dir)
	require.Contains(t, set.LeftOut(), "4 labels are not UTF-8")
	info, err := Describe(t.Context(), set)
	require.NoError(t, err)
	report, err := Verify(t.Context(), set, "")
	require.NoError(t, err)
	for _, value := range []any{info, report} {
		text, err := json.Marshal(value)
		require.NoError(t, err)
		require.Contains(t, string(text), `["%B0%FC","%B1%FC"]`)
		require.NotContains(t, string(text), `\ufffd`)
	}

	writeFiles(t, dir, imagesAt("%B0%FC/1.ppm"))
	_, err = Open(dir, LayoutAuto)
	require.ErrorContains(t, err, "another label with this very text")
}

func TestLabelsThatBecomeOneClassAreNamed(t *testing.T) {
	for want, files := range map[string]fileMap{
		`["a  b" "a b"]`:       imagesAt("a b/1.ppm", "a  b/2.ppm", "\u00ad/3.ppm", "\u200b/4.ppm"),
		`["e\u0301" "\u00e9"]`: imagesAt("train/\u00e9/1.ppm", "train/b/2.ppm", "test/e\u0301/3.ppm", "test/c/4.ppm"),
	} {
		dir := t.TempDir()
		writeFiles(t, dir, files)
		set := opened(t, Reading{}.Open, dir)
		require.Len(t, set.Pool().Classes, 3)
		require.Contains(t, set.LeftOut(), "are one class: "+want)
	}
}
