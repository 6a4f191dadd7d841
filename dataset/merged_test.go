package dataset

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/message/storedtext"
)

func TestSeveralArchivesAreReadLikeTheirFolder(t *testing.T) {
	const split = "train:a:1.ppm train:b:2.ppm test:a:3.ppm test:b:4.ppm"
	const whole = "-:a:1.ppm -:a:2.ppm -:b:3.ppm -:b:4.ppm"
	for name, c := range map[string]struct {
		archives   map[string]fileMap
		loose      fileMap
		want, note string
	}{
		"a download in parts": {want: split, archives: map[string]fileMap{
			"photos-001.zip": imagesAt("photos/train/a/1.ppm", "photos/test/b/4.ppm"),
			"photos-002.zip": imagesAt("photos/train/b/2.ppm", "photos/test/a/3.ppm")}},
		"splits with a wrapper": {want: split, archives: map[string]fileMap{
			"train.zip": imagesAt("photos/train/a/1.ppm", "photos/train/b/2.ppm"),
			"test.zip":  imagesAt("photos/test/a/3.ppm", "photos/test/b/4.ppm")}},
		"splits in the names": {want: split, archives: map[string]fileMap{
			"shop_train.zip": imagesAt("shop_train/a/1.ppm", "shop_train/b/2.ppm"),
			"val/0.tar":      imagesAt("a/3.ppm", "b/4.ppm")}},
		"classes in file names": {want: "train:c1:c1_1.ppm train:c1:c1_2.ppm train:c10:c10_1.ppm test:c1:c1_3.ppm test:c10:c10_3.ppm", archives: map[string]fileMap{
			"train.zip": imagesAt("c1_1.ppm", "c1_2.ppm", "c10_1.ppm"),
			"test.zip":  imagesAt("c1_3.ppm", "c10_3.ppm")}},
		"a class called train": {want: "train:bus:1.ppm train:train:2.ppm test:bus:3.ppm test:train:4.ppm", archives: map[string]fileMap{
			"train.zip": imagesAt("bus/1.ppm", "train/2.ppm"),
			"test.zip":  imagesAt("bus/3.ppm", "train/4.ppm")}},
		"a table in each split": {want: split, note: "metadata.csv", archives: map[string]fileMap{
			"train.zip": with(imagesAt("x/1.ppm", "x/2.ppm"), "metadata.csv", "file_name,label\nx/1.ppm,a\nx/2.ppm,b\n"),
			"test.zip":  with(imagesAt("x/3.ppm", "x/4.ppm"), "metadata.csv", "file_name,label\nx/3.ppm,a\nx/4.ppm,b\n")}},
		"a table beside them": {want: whole, note: "labels.csv", loose: fileMap{"labels.csv": "id,label\n1.ppm,a\n2.ppm,a\n3.ppm,b\n4.ppm,b\n"}, archives: map[string]fileMap{
			"left.zip":  imagesAt("1.ppm", "3.ppm"),
			"right.zip": imagesAt("2.ppm", "4.ppm")}},
		"label files in another part": {want: whole, note: "*.cls", archives: map[string]fileMap{
			"part1.zip": with(imagesAt("1.ppm", "2.ppm", "3.ppm", "4.ppm"), "1.cls", "a"),
			"part2.zip": {"2.cls": "a", "3.cls": "b", "4.cls": "b"}}},
		"class folders": {want: whole, archives: map[string]fileMap{
			"a.zip": imagesAt("a/1.ppm", "a/2.ppm"),
			"b.zip": imagesAt("b/3.ppm", "b/4.ppm")}},
		"classes in the names": {want: "-:a:1.ppm -:b:1.ppm -:train:1.ppm", note: "a folder of its own name", archives: map[string]fileMap{
			"a.zip": imagesAt("1.ppm"), "b.zip": imagesAt("1.ppm"), "train.zip": imagesAt("1.ppm")}},
		"classes with views": {want: "-:a:1.ppm -:a:2.ppm -:b:3.ppm -:b:4.ppm", note: "a folder of its own name", archives: map[string]fileMap{
			"a.zip": imagesAt("a/front/1.ppm", "a/side/2.ppm"),
			"b.zip": imagesAt("front/3.ppm", "side/4.ppm")}},
		"parts with their own wrappers": {want: whole, archives: map[string]fileMap{
			"part1.zip": imagesAt("part1/a/1.ppm", "part1/b/3.ppm"),
			"part2.zip": imagesAt("part2/a/2.ppm", "part2/b/4.ppm")}},
		"repeated names": {want: "-:a:1.ppm -:a:1.ppm -:b:2.ppm", note: "1 name occurs in several archives", archives: map[string]fileMap{
			"part1.zip": with(imagesAt("a/1.ppm"), "README.txt", ""),
			"part2.zip": with(imagesAt("a/1.ppm", "b/2.ppm"), "README.txt", "")}},
		"an archive without a split": {want: split, note: "left out: extra.zip", archives: map[string]fileMap{
			"test.zip":  imagesAt("a/3.ppm", "b/4.ppm"),
			"train.zip": imagesAt("a/1.ppm", "b/2.ppm"),
			"extra.zip": imagesAt("a/3.ppm", "b/4.ppm")}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeArchives(t, dir, c.archives)
			writeFiles(t, dir, c.loose)
			set := opened(t, Reading{}.Open, dir)
			require.Equal(t, c.want, imagesOf(set), set.LeftOut())
			require.Contains(t, set.LeftOut(), c.note)
			require.Equal(t, c.note == "", set.LeftOut() == "", set.LeftOut())
			require.Empty(t, set.Corrections())
			files := map[string]bool{}
			for _, im := range everyImage(set.Train, set.Test) {
				_, err := im.split.Decode(im.index)
				require.NoError(t, err)
				files[im.split.File(im.index)] = true
			}
			require.Len(t, files, len(set.Pool().Images))
			require.GreaterOrEqual(t, len(opened(t, Reading{}.OpenImages, dir).Pool().Images), len(files))
		})
	}
}

// The digest that a run stores depends on these paths.
func TestPathsLeadThroughTheirArchives(t *testing.T) {
	dir := t.TempDir()
	writeArchives(t, dir, map[string]fileMap{"train.zip": imagesAt("a/1.ppm", "b/2.ppm"), "test.zip": imagesAt("test/a/3.ppm", "test/b/4.ppm")})
	t.Chdir(dir)
	set := opened(t, Reading{}.Open, ".")
	require.Equal(t, "train.zip/a/1.ppm", set.Train.Images[0].Path)
	require.Equal(t, "test.zip/test/b/4.ppm", set.Test.Images[1].Path)
}

func TestArchivesThatCannotBeMergedAreRefused(t *testing.T) {
	for want, archives := range map[string]map[string]fileMap{
		"with the same file": {
			"a.zip": with(imagesAt("x/1.ppm"), "labels.csv", "path,label\nx/1.ppm,a\n"),
			"b.zip": with(imagesAt("y/2.ppm"), "labels.csv", "path,label\ny/2.ppm,b\n")},
		"a file and a folder have one name":  {"part1.zip": imagesAt("a/1.ppm", "b"), "part2.zip": imagesAt("b/2.ppm")},
		"has no training split":              {"learn.zip": imagesAt("a/1.ppm", "b/2.ppm"), "test.zip": imagesAt("a/3.ppm", "b/4.ppm")},
		"2 archives are read as if unpacked": {"part1.zip": imagesAt("1.ppm"), "part2.zip": imagesAt("2.ppm")},
		"no image with a label":              {"shard-000.tar": imagesAt("1.ppm"), "shard-001.tar": imagesAt("2.ppm")},
	} {
		dir := t.TempDir()
		writeArchives(t, dir, archives)
		_, err := Open(dir, LayoutAuto)
		require.ErrorContains(t, err, want)
	}
}

func TestABenchmarkInSeveralArchives(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "set")
	require.NoError(t, Synth(t.Context(), folder, SynthConfig{Classes: 2, Images: 4, Side: 16}))
	archives := map[string]fileMap{}
	for name, content := range filesIn(t, folder) {
		archive := "images.zip"
		if filepath.Dir(name) == "." {
			archive = "index.zip"
		}
		archives[archive] = with(archives[archive], layouts.SOPFolder+"/"+name, content)
	}
	dir := t.TempDir()
	writeArchives(t, dir, archives)
	set := opened(t, Reading{}.Open, dir)
	require.Equal(t, sequence(t, opened(t, Reading{}.Open, folder)), sequence(t, set))
	require.Contains(t, set.LeftOut(), storedtext.NotComparable)
}
