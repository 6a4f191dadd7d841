package layouts

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

func TestParseIndex(t *testing.T) {
	want := rows.Row{Path: "a/b.JPG", Class: rows.Class{Number: 2, Name: "2"}, Super: 3}
	for name, text := range map[string]string{
		"plain":           SOPHeader + "\n1 2 3 a/b.JPG\n",
		"no last newline": SOPHeader + "\n1 2 3 a/b.JPG",
		"CRLF":            SOPHeader + "\r\n1 2 3 a/b.JPG\r\n",
		"byte order mark": "\ufeff" + SOPHeader + "\n1 2 3 a/b.JPG\n",
		"blank lines":     "\n" + SOPHeader + "\n\n   \n1 2 3 a/b.JPG\n\n",
		"runs of blanks":  "  image_id\tclass_id   super_class_id path \n\t1  2\t 3   a/b.JPG  \n",
	} {
		got, err := parseIndex(strings.NewReader(text), "index")
		require.NoError(t, err, name)
		require.Equal(t, []rows.Row{want}, got, name)
	}
	got, err := parseIndex(strings.NewReader(SOPHeader+"\n9000000000000000000 2 3 a folder/b c.JPG\n"), "index")
	require.NoError(t, err)
	want.Path = "a folder/b c.JPG"
	require.Equal(t, []rows.Row{want}, got)
}

func TestParseIndexErrorsNameTheLine(t *testing.T) {
	long := strings.Repeat("x", maxIndexLine+1)
	for name, c := range map[string]struct{ lines, want string }{
		"negative id":     {"1 2 3 a\n-5 2 3 b", `index:3: the image_id is "-5"; it must be a whole number of 0 or more`},
		"negative class":  {"1 -2 3 a", `index:2: the class_id is "-2"`},
		"not a number":    {"1 2 x a", `index:2: the super_class_id is "x"`},
		"too large":       {"1 99999999999999999999 3 a", `index:2: the class_id is "99999999999999999999"`},
		"duplicate id":    {"1 2 3 a\n\n1 2 3 b", "index:4: image id 1 is a duplicate; ids must be unique"},
		"no path":         {"1 2 3", "index:2: the path is missing"},
		"short line":      {"1 2", `index:2: the super_class_id is ""`},
		"absolute path":   {"1 2 3 /etc/passwd", `index:2: path "/etc/passwd" leads out of the dataset`},
		"escaping path":   {"1 2 3 a/../../b", `index:2: path "a/../../b" leads out of the dataset`},
		"only dots":       {"1 2 3 ..", `index:2: path ".." leads out of the dataset`},
		"backslash":       {`1 2 3 ..\b`, "index:2: path \"..\\\\b\" holds a backslash"},
		"zero byte":       {"1 2 3 a\x00b.jpg", "index:2: path \"a\\x00b.jpg\" holds a backslash or a zero byte"},
		"huge line":       {"1 2 3 a\n2 2 3 " + long, "index:3: the line is longer than 4096 bytes"},
		"header repeated": {SOPHeader, `index:2: the image_id is "image_id"`},
	} {
		_, err := parseIndex(strings.NewReader(SOPHeader+"\n"+c.lines+"\n"), "index")
		require.ErrorContains(t, err, c.want, name)
	}
	_, err := parseIndex(strings.NewReader("1 2 3 a\n"), "index")
	require.ErrorContains(t, err, `index:1: the first line is "1 2 3 a"; it must be the header`)
	_, err = parseIndex(strings.NewReader(SOPHeader+"\n"), "index")
	require.ErrorContains(t, err, "index:1: the index lists no images")
}

// Labels read as 32-bit floats would merge 16777216 and 16777217; here ids of any size stay apart.
func TestLargeClassIDsStayApart(t *testing.T) {
	entries, err := parseIndex(strings.NewReader(SOPHeader+
		"\n1 9007199254740993 1 a\n2 16777217 1 b\n3 16777216 1 c\n4 9007199254740992 1 d\n"), "index")
	require.NoError(t, err)
	require.Equal(t, []rows.Class{entries[2].Class, entries[1].Class, entries[3].Class, entries[0].Class}, rows.ClassesOf(entries))
}

func FuzzIndex(f *testing.F) {
	f.Add([]byte(SOPHeader + "\n1 2 3 a/b.JPG\n"))
	f.Add([]byte("\ufeff" + SOPHeader + "\r\n\r\n1\t2  3 a b\r\n16777217 16777217 0 c"))
	f.Add([]byte(SOPHeader + "\n-1 2 3 ../a\n1 2 3 /a\n1 1 1 b\n1 1 1 b\n"))
	f.Add([]byte(SOPHeader + "\n99999999999999999999 1 1 a\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := parseIndex(strings.NewReader(string(data)), "index")
		if err != nil {
			require.True(t, strings.HasPrefix(err.Error(), "index:"), err.Error())
			return
		}
		for _, it := range entries {
			require.True(t, filepath.IsLocal(it.Path), it.Path)
		}
	})
}

func FuzzInShop(f *testing.F) {
	f.Add([]byte("2\n" + InShopHeader + "\nimg/A/B/id_1/1.jpg id_1 train\nimg/A/B/id_2/1.jpg  id_2 query\n"))
	f.Add([]byte("\ufeff1\r\n" + InShopHeader + "\r\nimg/../x id train"))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, InShopIndex), data, 0o666))
		items, err := Reader{}.parseInShop(filepath.Join(dir, InShopIndex))
		if err != nil {
			return
		}
		for _, it := range items {
			require.True(t, filepath.IsLocal(it.Path), it.Path)
		}
	})
}

func TestCarsIndexErrorsNameTheAnnotation(t *testing.T) {
	list := func(annotations ...map[string]any) any { return annotations }
	for want, v := range map[string]any{
		"it has no struct array named annotations; it is not an ind":         1.0,
		"annotation 1: relative_im_path: the path is missing":                list(map[string]any{"class": 1.0}),
		"annotation 1: class is <nil>; it must be a whole number of 1 or ":   list(map[string]any{"relative_im_path": "a"}),
		"annotation 2: class is 0":                                           list(map[string]any{"relative_im_path": "a", "class": 1.0}, map[string]any{"relative_im_path": "b", "class": 0.0}),
		"annotation 1: class is 1.5":                                         list(map[string]any{"relative_im_path": "a", "class": 1.5}),
		`annotation 1: relative_im_path: path "/a" leads out of the dataset`: list(map[string]any{"relative_im_path": "/a", "class": 1.0}),
		`annotation 2: image "a" is annotation 1 already`:                    list(map[string]any{"relative_im_path": "a", "class": 1.0}, map[string]any{"relative_im_path": "a", "class": 2.0}),
	} {
		_, err := carsItems(map[string]any{"annotations": v}, "relative_im_path", "", nil)
		require.ErrorContains(t, err, want)
	}
}

func FuzzLabeller(f *testing.F) {
	f.Add("", "a/x_1.jpg\na/x_2.jpg\nb/c/y_1.jpg\n0002_c1.jpg")
	f.Add(`^(?P<camera>\d)(?P<label>.)?/`, "1a/x.jpg\n2/y.jpg")
	f.Fuzz(func(t *testing.T, pattern, list string) {
		paths := strings.Split(list, "\n")
		l, other, err := Reader{Pattern: pattern}.newLabeller(paths)
		if err != nil {
			return
		}
		items, left := l.labelledRows(".", paths)
		require.LessOrEqual(t, len(items)+len(left), len(paths))
		if other != nil {
			require.NotEqual(t, l.describe(paths), other.describe(paths))
		}
	})
}

func FuzzOmniglotAnswer(f *testing.F) {
	f.Add("run01/test/item01.png run01/training/class08.png")
	f.Fuzz(func(t *testing.T, line string) {
		if query, answer, err := parseAnswer(line); err == nil {
			require.True(t, filepath.IsLocal(query) && filepath.IsLocal(answer))
		}
	})
}

// readPairs is a whole format: each line has an image and its label.
func readPairs(r *formats.Request, file string) error {
	text, err := r.Tree.ReadFile(file, 1<<20)
	if err != nil {
		return err
	}
	h := &formats.Header{Keys: []string{"image", "class", "split"}}
	_, err = r.Begin(h)
	for n, line := range strings.Split(string(text), "\n") {
		err = errors.Join(err, r.Yield(formats.Record{Header: h, Number: n + 1, Cells: strings.Split(line, " ")}))
	}
	return err
}

func TestANewFormatGetsAllRules(t *testing.T) {
	file := filepath.Join(t.TempDir(), "shop.pairs")
	require.NoError(t, os.WriteFile(file, []byte("1.jpg a train\n2.jpg  train\n3.jpg b valid\n4.jpg  test"), 0o666))
	d, err := Reader{tables: map[string]formats.Reader{".pairs": readPairs}}.Read(file)
	require.NoError(t, err)
	require.NoError(t, d.Check())
	v := d.ForTraining()
	require.Equal(t, "3.jpg", v.Test.Rows[0].Path, "the validation split tests in place of one without labels")
	require.Len(t, v.Rest.Rows, 2)
	require.Equal(t, 1, v.Trainable)
}
