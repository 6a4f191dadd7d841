package dataset

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"image"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// downloads unpacks what testdata/downloads.py wrote.
func downloads(t *testing.T) string {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	f, err := os.Open("testdata/downloads.tgz")
	require.NoError(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	require.NoError(t, err)
	dir, in := t.TempDir(), tar.NewReader(z)
	for h, err := in.Next(); err != io.EOF; h, err = in.Next() {
		require.NoError(t, err)
		if data, _ := io.ReadAll(in); h.Typeflag == tar.TypeReg {
			put(t, dir, h.Name, string(data))
		}
	}
	return dir
}

func put(t *testing.T, dir, name, content string) string {
	file := filepath.Join(dir, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o777))
	require.NoError(t, os.WriteFile(file, []byte(content), 0o666))
	return file
}

func opened(t *testing.T, open func(string) (*Set, error), path ...string) *Set {
	set, err := open(filepath.Join(path...))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, set.Close()) })
	return set
}

// sequence is what a run depends on: the class, contents and delivery of each image, in order.
func sequence(t *testing.T, set *Set) (all []string) {
	set, err := set.With(Delivery{ExifRotation: RotationAuto})
	require.NoError(t, err)
	for _, s := range []*Split{set.Train, set.Test} {
		for i, im := range s.Images {
			sum, err := s.Sum(i)
			require.NoError(t, err)
			img, err := s.Decode(i)
			require.NoError(t, err)
			all = append(all, fmt.Sprintln(set.Part(s, i), im.Class, sum, packfile.Checksum(img.Pix)))
		}
	}
	return all
}

func TestEveryFormGivesTheImagesOfTheFolder(t *testing.T) {
	dir := downloads(t)
	folder := opened(t, Reading{}.Open, dir, "folder")
	want, err := Describe(t.Context(), folder)
	require.NoError(t, err)
	forms, _ := os.ReadDir(filepath.Join(dir, "same"))
	require.Len(t, forms, 16)
	for _, form := range forms {
		t.Run(form.Name(), func(t *testing.T) {
			set := opened(t, Reading{}.Open, dir, "same", form.Name())
			require.Equal(t, sequence(t, folder), sequence(t, set))
			require.NotContains(t, set.LeftOut(), "not used")
			info, err := Describe(t.Context(), set)
			require.NoError(t, err)
			if form.Name() == "cls" || form.Name() == "unpacked" {
				info.Train.Names = want.Train.Names // they are numbers
			}
			require.Equal(t, want.Train, info.Train)
			report, err := Verify(t.Context(), set, "")
			require.NoError(t, err)
			table, err := set.Table(report)
			require.NoError(t, err)
			require.Equal(t, sequence(t, folder), sequence(t, opened(t, Reading{}.Open, put(t, t.TempDir(), "clean.csv", string(table)))))
			all := opened(t, Reading{}.OpenImages, dir, "same", form.Name())
			require.Len(t, all.Pool().Images, 24)
			require.Len(t, all.Pool().Classes, 4)
			require.NotContains(t, all.LeftOut(), "not used")
		})
	}
}

func TestBenchmarksInAZip(t *testing.T) {
	for _, layout := range []string{LayoutSOP, LayoutCUB, LayoutCars, LayoutInShop} {
		dir := t.TempDir()
		require.NoError(t, Synth(t.Context(), filepath.Join(dir, "set"), SynthConfig{Classes: 2, Images: 4, Side: 16, Layout: layout}))
		download := filepath.Dir(put(t, t.TempDir(), "fixes.csv", ""))
		var b bytes.Buffer
		z := zip.NewWriter(&b)
		require.NoError(t, errors.Join(z.AddFS(os.DirFS(dir)), z.Close()))
		set := opened(t, Reading{Layout: layout}.Open, filepath.Dir(put(t, download, "set.zip", b.String())))
		require.Contains(t, set.LeftOut(), "any labels in fixes.csv are")
		put(t, download, "masks.zip", b.String())
		_, err := Open(download, layout)
		require.ErrorContains(t, err, "holds several archives")
		require.Equal(t, sequence(t, opened(t, Reading{}.Open, dir)), sequence(t, set))
	}
}

func TestBenchmarksOfTheHub(t *testing.T) {
	dir := downloads(t)
	_, err := Open("testdata/downloads.tgz/sop", LayoutAuto)
	require.ErrorContains(t, err, "cannot be read inside")
	sop := opened(t, Reading{}.Open, dir, "sop")
	require.Equal(t, LayoutSOP, sop.Layout)
	require.Equal(t, []string{"900000000005", "800000000005", "700000000005"}, sop.Train.Classes)
	require.Equal(t, Image{Path: "train-00000-of-00002.parquet/0/900000000005_9.JPG", Super: 1}, sop.Train.Images[0])
	require.Contains(t, sop.LeftOut(), "train has 6 images, 59545 fewer")
	require.Contains(t, sop.LeftOut(), "1 file of data/test-*-of-00002 is missing")
	for layout, half := range map[string]int{LayoutCUB: 100, LayoutCars: 98} {
		set := opened(t, Reading{}.Open, dir, layout)
		require.Equal(t, layout, set.Layout)
		require.Len(t, set.Train.Images, 2*half)
		require.Equal(t, fmt.Sprint("class ", half), set.Test.Classes[0])
		require.False(t, set.Halved || set.Train.Images[0].annotated())
		require.Equal(t, layout == LayoutCars, strings.Contains(set.LeftOut(), "seems resized"))
		require.Equal(t, layout == LayoutCars, strings.Contains(set.LeftOut(), "196 images are left out without a split"))
	}
	plain := opened(t, Reading{Layout: LayoutFolder}.Open, dir, "cub")
	require.Len(t, plain.Train.Classes, 200)
	require.Equal(t, image.Rect(0, 0, 2, 2), plain.Train.Images[0].Box)
	hidden := opened(t, Reading{}.Open, dir, "hidden")
	require.True(t, hidden.Halved)
	require.Contains(t, hidden.LeftOut(), "test.parquet have no labels")
}

func TestOrderIsThatOfTheTable(t *testing.T) {
	dir := downloads(t)
	rows := func(set *Set) (names []string) {
		for _, i := range set.Order() {
			names = append(names, path.Base(set.Pool().Images[i].Path))
		}
		return names
	}
	set := opened(t, Reading{}.OpenImages, put(t, dir, "t.csv", "path,label,split\nd,x,gallery\nb,y,val\nd,x,gallery\nc,,train\na,x,query\n"))
	require.Equal(t, []string{"d", "b", "c", "a"}, rows(set))
	require.Contains(t, set.LeftOut(), "not by position: 4")
	require.Equal(t, []string{"test00.png", "test07.png", "test02.png"}, rows(opened(t, Reading{}.OpenImages, dir, "same/snappy/test/0.parquet"))[:3])
}

func TestLabelFilesAreUsedOrNamed(t *testing.T) {
	for _, c := range []struct{ extension, labels, flag, classes, note string }{
		{"cls", "0 1 0 1", "", "0 1", "those of the *.cls files"},
		{"cls", "0 0 1 1", "", "a b", "any labels in a/w.cls"},
		{"txt", "p q p q", "", "a b", "any labels in a/w.txt"},
		{"txt", "p q p q", "txt", "p q", "those of the *.txt files"},
		{"json", `{"class":7.0} {"class":8} {"class":9} {}`, "", "7 8 9", "1 row has no label"},
		{"json", `{"text":1} {"text":2} {"text":3} {"text":4}`, "", "a b", "any labels in a/w.json"},
		{"json", `{"k":1} {"k":2} {"k":1} {"k":2}`, "k", "1 2", "those of the *.json files"},
		{"json", `{"label":1} { { {`, "", "a b", "x.json: \"{\" is not a JSON object"},
	} {
		dir := t.TempDir()
		for i, name := range []string{"a/w.", "a/x.", "b/y.", "b/z."} {
			put(t, dir, name+"jpg", "")
			put(t, dir, name+c.extension, strings.Fields(c.labels)[i]+"\r\n")
		}
		set := opened(t, Reading{Label: c.flag}.Open, dir)
		require.Equal(t, strings.Fields(c.classes), set.Pool().Classes, c)
		require.Contains(t, set.LeftOut(), c.note)
		put(t, dir, "metadata.jsonl", `{"file_name": "a/w.jpg", "text": "a caption"}`)
		require.Contains(t, opened(t, Reading{}.Open, dir).LeftOut(), "metadata.jsonl")
		require.Contains(t, opened(t, Reading{}.OpenImages, dir).LeftOut(), "metadata.jsonl")
	}
}

func TestAnArchiveThatChangesDuringARun(t *testing.T) {
	dir := downloads(t)
	set, files, err := NewFiles(t.Context(), opened(t, Reading{}.Open, dir, "same/snappy"))
	require.NoError(t, err)
	_, err = files.Sums(t.Context(), func() {})
	require.NoError(t, err)
	require.NoError(t, os.Rename(dir+"/same/v2/train/0.parquet", dir+"/same/snappy/train/0.parquet"))
	require.NoError(t, files.Usable(0), "the images are the same")
	require.NoError(t, os.Rename(dir+"/same/v2/test/0.parquet", dir+"/same/snappy/train/0.parquet"))
	_, err = set.Train.Decode(0)
	require.ErrorIs(t, err, errChanged)
}
