package dataset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/synth"
)

// fixture makes a small set in a published layout and returns its folder.
func fixture(t testing.TB, layout string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), layout)
	require.NoError(t, Synth(t.Context(), dir, SynthConfig{Classes: 13, Images: 4, Side: 16, Seed: 7, Layout: layout}))
	return dir
}

// The same images are stored in every layout. Each fixture opens with its layout named and detected, has the same classes, and
// loses nothing.
func TestFixturesOpenInTheirLayouts(t *testing.T) {
	sop := fixture(t, LayoutSOP)
	for _, layout := range []string{LayoutSOP, LayoutCUB, LayoutCars, LayoutInShop} {
		dir := fixture(t, layout)
		for _, path := range []string{dir, filepath.Dir(dir)} {
			for _, as := range []string{layout, LayoutAuto} {
				set, err := Open(path, as)
				require.NoError(t, err, "%s as %s", layout, as)
				require.Equal(t, layout, set.Layout)
				require.Equal(t, layout, set.Name)
				require.Len(t, set.Train.Classes, 13)
				require.Len(t, set.Test.Classes, 13)
			}
		}
		set, err := Open(dir, layout)
		require.NoError(t, err)
		paths := map[string]bool{}
		for _, s := range []*Split{set.Train, set.Test} {
			for i, im := range s.Images {
				paths[im.Path] = true
				_, err := os.Stat(s.File(i))
				require.NoError(t, err)
			}
		}
		require.Len(t, paths, len(set.Train.Images)+len(set.Test.Images), "no image is there twice")
		requireSamePictures(t, sop, set)
		r, err := Verify(t.Context(), set, "")
		require.NoError(t, err)
		require.True(t, r.OK, r.String())
	}
}

// requireSamePictures compares the files of each class with those of the SOP fixture; the queries of
// In-Shop come before the gallery, so the order inside a class may differ.
func requireSamePictures(t *testing.T, sop string, set *Set) {
	t.Helper()
	other, err := Open(sop, LayoutSOP)
	require.NoError(t, err)
	files := func(s *Split, class int) map[string]bool {
		out := map[string]bool{}
		for _, i := range s.ByClass()[class] {
			b, err := os.ReadFile(s.File(i))
			require.NoError(t, err)
			out[string(b)] = true
		}
		return out
	}
	for class := range other.Train.Classes {
		require.Equal(t, files(other.Train, class), files(set.Train, class))
		require.Equal(t, files(other.Test, class), files(set.Test, class))
	}
}

func TestInShopTellsQueriesFromTheGallery(t *testing.T) {
	dir := fixture(t, LayoutInShop)
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Zero(t, set.Train.QueryImages)
	require.Equal(t, len(set.Train.Images), set.Train.Queries())
	require.Zero(t, set.Train.Gallery())
	test := set.Test
	require.Equal(t, test.Queries(), test.Gallery())
	require.Less(t, 13, test.Queries())
	require.Less(t, test.Queries(), len(test.Images))
	index, err := os.ReadFile(filepath.Join(dir, "Eval", layouts.InShopIndex))
	require.NoError(t, err)
	status := map[string]string{}
	for line := range strings.Lines(string(index)) {
		if f := strings.Fields(line); len(f) == 3 {
			status[f[0]] = f[2]
		}
	}
	for i, im := range test.Images {
		want := "gallery"
		if i < test.Queries() {
			want = "query"
		}
		require.Equal(t, want, status[im.Path])
		require.Contains(t, im.Path, "/"+test.Classes[im.Class]+"/")
	}
	query, gallery := test.queryCounts()
	require.Equal(t, []int{13, 13}, []int{query.Classes, gallery.Classes})
	require.Equal(t, len(test.Images), query.Images+gallery.Images)

	info, err := Describe(t.Context(), set)
	require.NoError(t, err)
	require.Contains(t, info.String(), "queries of 13 classes")
	require.Equal(t, 12, info.Train.Supers)

	to := filepath.Join(t.TempDir(), "pack")
	require.NoError(t, Pack(t.Context(), to, set, PackOptions{}))
	packed, err := Open(to, LayoutInShop)
	require.NoError(t, err)
	require.Equal(t, LayoutPack, packed.Layout)
	require.Equal(t, test.QueryImages, packed.Test.QueryImages)
	require.Equal(t, test.Images, packed.Test.Images)
	require.NoError(t, packed.Close())

	// Img/ left out: img/ beside Eval/, or beside the index
	require.NoError(t, os.Rename(filepath.Join(dir, "Img", "img"), filepath.Join(dir, "img")))
	require.NoError(t, os.Rename(filepath.Join(dir, "Eval", layouts.InShopIndex), filepath.Join(dir, layouts.InShopIndex)))
	set, err = Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, dir, set.Test.Root)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "img")))
	_, err = Open(dir, LayoutInShop)
	require.ErrorContains(t, err, "holds neither Img/img nor img; unpack img.zip in its folder Img")
}

// The first 100 of the 200 classes of CUB-200-2011 train, the first 98 of the 196 of Cars196: here of
// indexes as large as the published ones, without their images.
func TestHalvesAreThePublishedSplits(t *testing.T) {
	dir := t.TempDir()
	layout, err := synth.LayoutOf(LayoutCUB)
	require.NoError(t, err)
	for name, data := range fullIndex(t, layout, 200) {
		write(t, dir, "cub/"+name, string(data))
	}
	set, err := Open(filepath.Join(dir, "cub"), LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, []int{100, 100}, []int{len(set.Train.Classes), len(set.Test.Classes)})
	require.Equal(t, "100.Chair_100"[:4], set.Train.Classes[99][:4])
	require.Equal(t, "101.", set.Test.Classes[0][:4])

	for class := range 196 {
		write(t, dir, fmt.Sprintf("cars/car_ims/%03d/1.jpg", class+1), "")
	}
	set, err = Open(filepath.Join(dir, "cars"), LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, []int{98, 98}, []int{len(set.Train.Classes), len(set.Test.Classes)})
	require.Equal(t, "099", set.Test.Classes[0])
}

func fullIndex(t *testing.T, layout *synth.Layout, classes int) map[string][]byte {
	t.Helper()
	var images []synth.Image
	for i := range 2 * classes {
		im := synth.Image{Class: i/2 + 1, View: i % 2}
		im.Path = layout.Place(im, i)
		images = append(images, im)
	}
	return layout.Indexes(synth.Config{Classes: classes / 2, TestClasses: classes / 2, Side: 16}, images)
}

func TestCUBIndexErrorsNameTheLine(t *testing.T) {
	for name, c := range map[string]struct{ images, labels, classes, want string }{
		"no number":      {"x a.jpg", "1 1", "", `images.txt:1: the image id is "x"; it must be a whole number of 1 or more`},
		"no path":        {"1", "1 1", "", "images.txt:1: nothing follows the image id 1"},
		"twice":          {"1 a.jpg\n1 b.jpg", "1 1", "", "images.txt:2: image id 1 is a duplicate"},
		"leads out":      {"1 ../a.jpg", "1 1", "", "images.txt:1: path \"../a.jpg\" leads out of the dataset"},
		"empty":          {"\n", "1 1", "", "images.txt:1: unexpected EOF"},
		"zero class":     {"1 a.jpg", "1 0", "", `image_class_labels.txt:1: the class id is "0"`},
		"unknown image":  {"1 a.jpg", "2 1", "", "images.txt and image_class_labels.txt in "},
		"two classes":    {"1 a.jpg", "1 1\n1 2", "", "image_class_labels.txt:2: image id 1 is a duplicate"},
		"more words":     {"1 a.jpg", "1 1 1", "", `image_class_labels.txt:1: "1" follows the class id`},
		"no class":       {"1 a.jpg\n2 b.jpg", "1 1", "", "do not list the same images"},
		"one class":      {"1 a.jpg\n2 b.jpg", "1 1\n2 1", "", "has 1 class; it needs at least 2"},
		"broken classes": {"1 a.jpg\n2 b.jpg", "1 1\n2 2", "one", `classes.txt:1: the class id is "one"`},
	} {
		dir := t.TempDir()
		write(t, dir, layouts.CUBImages, c.images)
		write(t, dir, layouts.CUBLabels, c.labels)
		if c.classes != "" {
			write(t, dir, layouts.CUBClasses, c.classes)
		}
		_, err := Open(dir, LayoutAuto)
		require.ErrorContains(t, err, c.want, name)
	}
	dir := t.TempDir() // without names of classes their ids are the names
	write(t, dir, layouts.CUBImages, "7 b/x y.jpg\r\n9 a/1.jpg\r\n")
	write(t, dir, layouts.CUBLabels, "9 4\r\n7 3\r\n")
	set, err := Open(dir, LayoutCUB)
	require.NoError(t, err)
	require.Equal(t, []string{"3"}, set.Train.Classes)
	require.Equal(t, []Image{{Path: "b/x y.jpg", Class: 0}}, set.Train.Images)
	require.Equal(t, []Image{{Path: "a/1.jpg", Class: 0}}, set.Test.Images)
	require.Equal(t, filepath.Join(dir, "images", "a", "1.jpg"), set.Test.File(0))
}

func TestInShopIndexErrorsNameTheLine(t *testing.T) {
	good := "img/A/B/id_1/1.jpg id_1 train\nimg/A/B/id_2/1.jpg id_2 query\nimg/A/B/id_2/2.jpg id_2 gallery\n"
	for want, index := range map[string]string{
		`:1: the number of images is "many"`:                                "many\n" + layouts.InShopHeader + "\n" + good,
		`:1: the first line is "3 4"`:                                       "3 4\n" + layouts.InShopHeader + "\n" + good,
		`:2: the second line is "img/A/B/id_1/1.jpg id_1 train"`:            "3\n" + good,
		"lists 3 images and says that it lists 4":                           "4\n" + layouts.InShopHeader + "\n" + good,
		":6: image \"img/A/B/id_1/1.jpg\" is a duplicate":                   "4\n" + layouts.InShopHeader + "\n" + good + "img/A/B/id_1/1.jpg id_1 train",
		`:3: the evaluation status is "test"; it must be train, query, gal`: "1\n" + layouts.InShopHeader + "\nimg/a id test",
		":3: the line has 2 words":                                          "1\n" + layouts.InShopHeader + "\nimg/a id",
		`:3: the image name is "a/b"; it must begin with img/`:              "1\n" + layouts.InShopHeader + "\na/b id train",
		":3: path \"img/../../b\" leads out of the dataset":                 "1\n" + layouts.InShopHeader + "\nimg/../../b id train",
		"lists no image as query":                                           "1\n" + layouts.InShopHeader + "\nimg/a id train",
	} {
		dir := t.TempDir()
		write(t, dir, "Eval/"+layouts.InShopIndex, index)
		write(t, dir, "Img/img/README", "")
		_, err := Open(dir, LayoutAuto)
		require.ErrorContains(t, err, want)
	}
}

func TestCarsIndex(t *testing.T) {
	dir := t.TempDir()
	index, err := os.ReadFile("internal/matfile/testdata/compressed.mat")
	require.NoError(t, err)
	write(t, dir, layouts.CarsIndex, string(index))
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, LayoutCars, set.Layout)
	require.Equal(t, []string{"AM General Hummer SUV 2000", "Acura RL Sedan 2012"}, set.Train.Classes)
	require.Equal(t, []Image{{Path: "car_ims/000005.jpg", Class: 0}}, set.Test.Images)
}

// Other forms in which Cars196 is found: one folder per class, and the development kit.
func TestCarsWithoutTheIndex(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a/1.jpg", "b/1.jpg", "b/2.jpg", "c/1.jpg"} {
		write(t, dir, "car_ims/"+name, "")
	}
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, LayoutCars, set.Layout)
	require.Equal(t, []string{"a", "b"}, set.Train.Classes)
	require.Equal(t, []Image{{Path: "c/1.jpg", Class: 0}}, set.Test.Images)

	dir = t.TempDir()
	write(t, dir, "cars_train/00001.jpg", "")
	_, err = Open(dir, LayoutAuto)
	require.ErrorContains(t, err, "cars_train_annos.mat is missing")
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/cars"))) // written by SciPy
	set, err = Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, LayoutCars, set.Layout)
	require.Equal(t, []string{"Acura"}, set.Train.Classes)
	require.Equal(t, []Image{{Path: "cars_train/00002.jpg", Class: 0}, {Path: "cars_test/00001.jpg", Class: 0}}, set.Train.Images)
	require.Equal(t, []string{"BMW"}, set.Test.Classes)
	require.Equal(t, []Image{{Path: "cars_train/00001.jpg", Class: 0}}, set.Test.Images)
}

func TestAutoRefusesToChoose(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "a/"+layouts.SOPTrain, "")
	write(t, dir, "b/"+layouts.CarsIndex, "")
	_, err := Open(dir, LayoutAuto)
	require.ErrorContains(t, err, "holds more than one dataset (a and b); give one of them")
}

// Copies of Cars196 hold folders in folders of the same name; one is sorted by the split for classification as well.
func TestCopiesOfCars196(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"train/a/1.jpg", "test/a/2.jpg", "train/b/1.jpg", "test/b/2.jpg"} {
		write(t, dir, "car_data/car_data/"+file, "")
	}
	write(t, dir, "names.csv", "")
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, LayoutCars, set.Layout)
	require.Equal(t, []string{"train/a/1.jpg=a", "test/a/2.jpg=a"}, paths(set.Train))
	require.Equal(t, []string{"train/b/1.jpg=b", "test/b/2.jpg=b"}, paths(set.Test))

	dir = t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "car_devkit"), os.DirFS("testdata/cars")))
	require.NoError(t, os.Rename(filepath.Join(dir, "car_devkit/devkit/cars_test_annos_withlabels.mat"), filepath.Join(dir, "cars_test_annos_withlabels.mat")))
	write(t, dir, "cars_train/cars_train/00001.jpg", "")
	write(t, dir, "cars_test/cars_test/00001.jpg", "")
	set, err = Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.FileExists(t, set.Test.File(0))
	require.Equal(t, "cars_test/cars_test/00001.jpg", set.Train.Images[1].Path)
}

func TestCarsWithoutAnIndexAreRefused(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, layouts.CarsIndex, "not MATLAB")
	_, err := Open(dir, LayoutAuto)
	require.ErrorContains(t, err, layouts.CarsIndex+": it is damaged")
	require.NoError(t, os.Remove(filepath.Join(dir, layouts.CarsIndex)))
	write(t, dir, "car_ims/000001.jpg", "")
	_, err = Open(dir, LayoutAuto)
	require.ErrorContains(t, err, "cars_annos.mat is missing, and")
}
