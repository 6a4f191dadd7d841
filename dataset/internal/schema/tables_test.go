package schema

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
)

func TestALongLineIsRefused(t *testing.T) {
	const head = "path,label,notes\na.jpg,a,\n"
	for name, line := range map[string]string{
		"path": strings.Repeat("x", 8<<20), "commas": strings.Repeat(",", 8<<20), "open quote": `"` + strings.Repeat("b.jpg,b,\n", 1<<20),
	} {
		_, _, err := parseText(head+line, "t.csv")
		require.ErrorContains(t, err, "the line after line 2 is longer than the limit of 512 KiB", name)
	}
	_, _, err := parseText(head+"b.jpg,"+strings.Repeat("b", rows.MaxTableCell+1)+",\n", "t.csv")
	require.ErrorContains(t, err, "t.csv:3: the path has 5 bytes and the label 4097")

	longest := func(path string) string {
		return path + ",b," + strings.Repeat("n", rows.MaxTableLine-len(path)-4) + "\n"
	}
	items, _, err := parseText(head+longest("b.jpg")+longest("c.jpg")+"d.jpg,d,", "t.csv")
	require.NoError(t, err)
	require.Len(t, items, 4)
}

func TestLinesAboveTheHeaderAreSkipped(t *testing.T) {
	const clean = "file_name,species\na.jpg,a\n#b.jpg,b\n"
	want, _, err := parseText(clean, "t.csv")
	require.NoError(t, err)
	require.Len(t, want, 2)
	for _, above := range []string{
		"Product photos,\n,\n", "\n\n", "# Exported: 2026-03-01\n# like x.jpg, y.jpg\n", "# columns: id, path, label\n", "Image,\n", "The 5\" \"photos\n", "sep=,\nPhotos\n",
	} {
		for _, separator := range []string{",", ";", "\t", "|"} {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				text := strings.NewReplacer(",", separator, "\n", end).Replace(above + clean)
				items, c, err := parseText(text, "t.csv")
				require.NoError(t, err, "%q", text)
				require.Equal(t, want, items, "%q", text)
				require.NotContains(t, fmt.Sprint(c.Notes), "as many cells", "%q", text)
			}
		}
	}
	objects := "Photos\n# exported {today}\n\n" + `{"path": "a.jpg", "label": "a"}` + "\n" + `{"path": "#b.jpg", "label": "b"}`
	items, _, err := parseText(objects, "t.jsonl")
	require.NoError(t, err)
	require.Equal(t, want, items)
}

func TestNoRowIsSilentlyTakenForATitle(t *testing.T) {
	parse := func(text string) ([]rows.Row, *Outline, error) {
		return parseText(text, "t.csv")
	}
	_, _, err := parse("a.jpg,a\npath,label\nz.jpg,z\n")
	require.ErrorContains(t, err, "its first line has a.jpg, a", "a sorted table")

	items, c, err := parse("File,photos.xlsx\npath,label\nz.jpg,z\n")
	require.NoError(t, err)
	require.Len(t, items, 1)
	require.Contains(t, c.Notes.Texts()[0], "line 1 above it")

	items, _, err = parse("#,path,label\n1,a.jpg,a\n")
	require.NoError(t, err)
	require.Len(t, items, 1)

	_, _, err = parse("Photos\n\npath,label\na.jpg,a,b\n")
	require.ErrorContains(t, err, "t.csv:4:")
}

func FuzzTable(f *testing.F) {
	f.Add("path,label,split\na/b.jpg,x,train\n/c.jpg,\"y\",test\n../d,y,test\n")
	f.Fuzz(func(t *testing.T, text string) {
		items, _, err := parseText(text, "t.csv")
		if err != nil {
			return
		}
		listing.FS{}.CommonFolder(items, "/base")
		for _, it := range items {
			require.False(t, strings.HasPrefix(it.Path, "/") || strings.HasPrefix(it.Path, "../"), it.Path)
		}
	})
}

func FuzzJSONLabels(f *testing.F) {
	f.Add(`{"file_name": "a.jpg"}` + "\n\n" + `{"file_name": "b.jpg", "label": 7.0, "bbox": [0, 0, 5, 5]}`)
	f.Fuzz(func(t *testing.T, text string) {
		items, _, _ := parseText(text, "t.jsonl")
		samples, _, _ := parseWith(text, "1.json", func(r *formats.Request, _ string) error {
			return formats.ReadSamples(r, "/data", []string{"1.jpg"}, ".cls")
		})
		for _, it := range append(items, samples...) {
			require.True(t, utf8.ValidString(it.Class.Name) && len(it.Class.Name) <= rows.MaxTableCell)
		}
	})
}

func parseText(text, name string) ([]rows.Row, *Outline, error) {
	return parseWith(text, name, formats.Tables()[path.Ext(name)])
}

func parseWith(text, name string, read formats.Reader) ([]rows.Row, *Outline, error) {
	tree := listing.FS{Tree: archive.Remote("/data")}
	if err := tree.Add(name, strings.NewReader(text), int64(len(text))); err != nil {
		return nil, nil, err
	}
	return Schema{}.Apply(formats.Request{Tree: tree, KeepsCells: true}, "/data", name, read)
}
