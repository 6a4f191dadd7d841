package dataset

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALongLineIsRefusedBeforeItIsRead(t *testing.T) {
	const head = "path,label,notes\na.jpg,a,\n"
	for name, line := range map[string]string{
		"path": strings.Repeat("x", 8<<20), "commas": strings.Repeat(",", 8<<20), "open quote": `"` + strings.Repeat("b.jpg,b,\n", 1<<20),
	} {
		text := strings.NewReader(head + line)
		_, _, err := Reading{}.parseTable(text, "t.csv", &tableNumbers{})
		require.ErrorContains(t, err, "the line after line 2 is longer than the limit of 512 KiB", name)
		require.Greater(t, text.Len(), 6<<20, name)
	}
	_, _, err := Reading{}.parseTable(strings.NewReader(head+"b.jpg,"+strings.Repeat("b", maxTableCell+1)+",\n"), "t.csv", &tableNumbers{})
	require.ErrorContains(t, err, "t.csv:3: the path has 5 bytes and the label 4097")

	longest := func(path string) string { return path + ",b," + strings.Repeat("n", maxTableLine-len(path)-4) + "\n" }
	items, _, err := Reading{}.parseTable(strings.NewReader(head+longest("b.jpg")+longest("c.jpg")+"d.jpg,d,"), "t.csv", &tableNumbers{})
	require.NoError(t, err)
	require.Len(t, items, 4)
}

func TestLinesAboveTheHeaderAreSkipped(t *testing.T) {
	const clean = "file_name,species\na.jpg,a\n#b.jpg,b\n"
	want, _, err := Reading{}.parseTable(strings.NewReader(clean), "t.csv", &tableNumbers{})
	require.NoError(t, err)
	require.Len(t, want, 2)
	for _, above := range []string{
		"Product photos,\n,\n", "\n\n", "# Exported: 2026-03-01\n# like x.jpg, y.jpg\n", "# columns: id, path, label\n", "Image,\n", "The 5\" \"photos\n", "sep=,\nPhotos\n",
	} {
		for _, separator := range []string{",", ";", "\t", "|"} {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				text := strings.NewReplacer(",", separator, "\n", end).Replace(above + clean)
				items, c, err := Reading{}.parseTable(strings.NewReader(text), "t.csv", &tableNumbers{})
				require.NoError(t, err, "%q", text)
				require.Equal(t, want, items, "%q", text)
				require.Zero(t, c.place.rowLike, "%q", text)
			}
		}
	}
	objects := "Photos\n# exported {today}\n\n" + `{"path": "a.jpg", "label": "a"}` + "\n" + `{"path": "#b.jpg", "label": "b"}`
	items, _, err := Reading{}.parseJSONLines(strings.NewReader(objects), "t.jsonl", &tableNumbers{})
	require.NoError(t, err)
	require.Equal(t, want, items)
}

func TestNoRowIsSilentlyTakenForATitle(t *testing.T) {
	parse := func(text string) ([]item, columns, error) {
		return Reading{}.parseTable(strings.NewReader(text), "t.csv", &tableNumbers{})
	}
	_, _, err := parse("a.jpg,a\npath,label\nz.jpg,z\n")
	require.ErrorContains(t, err, "its first line has a.jpg, a", "a sorted table")

	items, c, err := parse("File,photos.xlsx\npath,label\nz.jpg,z\n")
	require.NoError(t, err)
	require.Len(t, items, 1)
	require.Equal(t, 1, c.place.rowLike)

	items, _, err = parse("#,path,label\n1,a.jpg,a\n")
	require.NoError(t, err)
	require.Len(t, items, 1)

	_, _, err = parse("Photos\n\npath,label\na.jpg,a,b\n")
	require.ErrorContains(t, err, "t.csv:4:")
}
