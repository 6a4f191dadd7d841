package dataset

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRowsWithoutALabelAreCountedAndCanBeTrainedOn(t *testing.T) {
	dir := t.TempDir()
	set, err := Open(writeTable(t, dir, `path,label,split
known/a1.jpg,a,train
other/x.jpg,,train
known/a2.jpg,a,train
known/b1.jpg,b,test
known/y.jpg,,
known/b2.jpg,b,test
known/hidden.jpg,,test
`), LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, []string{"a1.jpg=a", "a2.jpg=a"}, paths(set.Train))
	require.Contains(t, set.Notes(), "3 rows have no label, and are left out; semi.unlabelled trains on the 2 that are not in a validation or test split")

	all := set.WithUnlabelled()
	require.Contains(t, all.Notes(), "3 rows have no label; the run trains on 2 of them")
	require.Equal(t, []int32{0, 0, -1, -1}, all.Train.Labels())
	require.Equal(t, filepath.Join(dir, "other", "x.jpg"), all.Train.File(2))
	require.Equal(t, filepath.Join(dir, "known", "y.jpg"), all.Train.File(3))
	require.Equal(t, set.Train.ByClass(), all.Train.ByClass())
	require.Equal(t, set.Pool().Images, all.Pool().Images)
	require.Equal(t, set.Place(set.Test, 1), all.Place(all.Test, 1))
	require.NotEqual(t, set.Digest(), all.Digest(), "workers must agree on them")
	require.Len(t, set.Train.Images, 2)
}

func TestTheFolderUnlabelledIsNoClass(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("a/1.ppm", "a/2.ppm", "b/1.ppm", "unlabelled/1.ppm"))
	require.Equal(t, []string{"a", "b"}, opened(t, Reading{}.Open, dir).Pool().Classes)
}

func TestUnlabelledImagesChangeNoPathOfAPack(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("train/a/1.ppm", "test/b/2.ppm", "unlabelled/3.ppm"))
	_, paths := foundRows(t, packOfPath(t, PackOptions{Encoded: true}, dir))
	require.Equal(t, []string{"a/1.ppm", "b/2.ppm", "unlabelled/3.ppm"}, paths)
}

func TestImagesAreNotPackedWithoutTheLabelsBesideThem(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("x.ppm", "y.ppm"))
	put(t, dir, "train.csv", "image,species,weight\nx.ppm,cat,3\ny.ppm,dog,9\n")
	_, err := Reading{}.Pack(t.Context(), filepath.Join(t.TempDir(), "pack"), []string{dir}, PackOptions{Encoded: true})
	require.ErrorContains(t, err, "--label")
}

func TestTheFolderUnlabelledCountsBesideTheTableOfASplit(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("train/1.ppm", "train/2.ppm", "unlabelled/3.ppm"))
	put(t, dir, "train/metadata.csv", "file_name,label\n1.ppm,a\n2.ppm,b\n")
	want := map[string]string{"1.ppm": "true train a", "2.ppm": "true test b", "3.ppm": "true train "}
	require.Equal(t, want, rolesIn(dir))
	require.Equal(t, want, rolesIn(packOfPath(t, PackOptions{Encoded: true}, dir)))
}

func TestUnlabelledTrainingImagesAreInNoClass(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("train/a/1.ppm", "train/a/2.ppm", "test/b/3.ppm", "unlabelled/4.ppm"))
	set := opened(t, Reading{}.Open, dir).WithUnlabelled()

	info, err := Describe(t.Context(), set)
	require.NoError(t, err)
	require.Equal(t, 3, info.Train.Images)
	require.Equal(t, []Bin{{Images: 2, Classes: 1}}, info.Train.Histogram)

	report, err := Verify(t.Context(), set, "")
	require.NoError(t, err)
	require.Equal(t, Spread{Min: 2, Mean: 2, Max: 2}, report.Train.PerClass)

	err = Pack(t.Context(), filepath.Join(t.TempDir(), "pack"), set, PackOptions{Encoded: true})
	require.ErrorContains(t, err, "pack it as it was opened")
}
