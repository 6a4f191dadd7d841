package corpus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func notesOf(t *testing.T, open func(string) (*dataset.Set, error), path string) string {
	t.Helper()
	set, err := open(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, set.Close()) }()
	return set.LeftOut()
}

func TestTheImagesFoundAreThoseUsedAndThoseLeftOut(t *testing.T) {
	for want, files := range map[string][]string{
		"1 of 3 images":  {"<a,b>/1.ppm", "a/2.heic"},
		"2 of 8 images":  {"train/<a,b>/1.ppm", "test/<query,gallery>/<a,b>/1.ppm", "test/old/<1,2>.ppm"},
		"3 of 7 images":  {"<train,val>/<a,b>/1.ppm", "test/<1,2>.ppm", "unlabelled/1.ppm"},
		"2 of 4 images":  {"images/<a,b,c,d>.ppm", "labels.csv: path,label", "labels.csv: images/<a,b>.ppm,$1"},
		"5 of 9 images":  {"<000,001>.tar/<a,b>.<ppm,mask.ppm>", "<000,001>.tar/<a,b>.cls: $2", "cover.ppm"},
		"2 of 6 images":  {"<train,test,train_extra>.zip/<a,b>/$1.ppm"},
		"1 of 5 images":  {"all/<train,test>/<a,b>.ppm", "all/<train,test>/<a,b>.cls: $2", "figures/1.ppm"},
		"4 of 10 images": {"<train,query,gallery,test,extra>/<a,b>/1.ppm"},
	} {
		assert.Contains(t, notesOf(t, dataset.Reading{}.Open, write(t, files...)), "in all, "+want, "%q", files)
	}
}

func TestWhatIsNotOpenedIsNamed(t *testing.T) {
	notes := notesOf(t, dataset.Reading{}.Open, write(t, "<a,b>/1.ppm", "a/more.zip/2.ppm", "old.7z: x", ".trash/x.zip/1.ppm"))
	assert.Contains(t, notes, "not counted: a/more.zip, old.7z;")

	notes = notesOf(t, dataset.Reading{}.Open, write(t, "<000,001>.tar/<a,b>.ppm", "<000,001>.tar/<a,b>.cls: $2", "model_best.pth.tar: PK\x03\x04", "old.rar: x"))
	assert.Contains(t, notes, "left out: model_best.pth.tar")
	assert.Contains(t, notes, "left out: old.rar")
}

func TestATableWithAbsolutePathsCoversAFolderBehindALink(t *testing.T) {
	dir, link := write(t, "<a,b>/<train,test>.ppm"), filepath.Join(t.TempDir(), "link")
	table := "path,label,split\n"
	for _, line := range expand(dir+"/<a,b>/<train,test>.ppm,$1,$2\n", 1) {
		table += line
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.csv"), []byte(table), 0o666))
	require.NoError(t, os.Symlink(dir, link))
	notes := notesOf(t, dataset.Reading{}.Open, link)
	assert.Contains(t, notes, "the classes are those of "+link)
	assert.NotContains(t, notes, "left out")
}

func TestAFlagWithoutEffectGetsANote(t *testing.T) {
	dir := write(t, "folders/<a,b>/<1,2>.ppm", "t.csv: path,label", "t.csv: folders/<a,b>/<1,2>.ppm,$1", `0.parquet: {"label": "<a,b>"}`)
	_, err := dataset.Reading{}.Pack(t.Context(), filepath.Join(dir, "pack"), []string{filepath.Join(dir, "folders")}, dataset.PackOptions{Encoded: true})
	require.NoError(t, err)
	for _, path := range []string{"t.csv", "0.parquet", "pack"} {
		path = filepath.Join(dir, path)
		assert.Contains(t, notesOf(t, dataset.Reading{Pattern: `^(\d)`}.Open, path), "--pattern is not used")
		assert.Contains(t, notesOf(t, dataset.Reading{Layout: dataset.LayoutNested}.OpenImages, path), "--layout nested is not used")
		assert.NotContains(t, notesOf(t, dataset.Reading{}.Open, path), "not used")
	}
	assert.Contains(t, notesOf(t, dataset.Reading{Label: "sku"}.Open, filepath.Join(dir, "pack")), "--label is not used")
	assert.NotContains(t, notesOf(t, dataset.Reading{Layout: dataset.LayoutFolder}.Open, filepath.Join(dir, "pack")), "not used")
}

func TestAFileThatANoteNamesIsNotListedAsUnused(t *testing.T) {
	const images = "<a,b>/<1,2>.ppm"
	for name, files := range map[string][]string{
		"a table that is used":     {images, "labels.csv: path,label", "labels.csv: <a,b>/<1,2>.ppm,$1$2"},
		"a table that is not used": {images, "labels.csv: path,label", "labels.csv: <a,b>/<1,2>.ppm,$1"},
		"label files":              {images, "<a,b>/<1,2>.cls: $2"},
		"a broken JSON file":       {images, "<a,b>/<1,2>.cls: $2", "a/1.json: {"},
		"a broken label file":      {images, "a/1.json: {"},
		"class names":              {"<0,1>.tar/$1<0,1>.ppm", "<0,1>.tar/$1<0,1>.cls: $2", "classnames.txt: <boot,shoe>"},
		"tables of splits with different names": {
			"<train,test>/<a,b>.ppm", "train/labels.csv: path,label", "train/labels.csv: <a,b>.ppm,$1", "test/metadata.csv: path,label", "test/metadata.csv: <a,b>.ppm,$1",
		},
	} {
		dir := write(t, append(files, "other.xml: text")...)
		assert.Contains(t, notesOf(t, dataset.Reading{}.Open, dir), "any labels in other.xml are not used", name)
	}
}

func TestAnIndexSaysHowItDiffersFromARun(t *testing.T) {
	dir := write(t, "t.csv: path,label,split", "t.csv: <train,test>-<a,b>.ppm,$2,$1", "t.csv: <1,2>.ppm,unknown,")
	notes := notesOf(t, dataset.Reading{}.OpenImages, filepath.Join(dir, "t.csv"))
	assert.Contains(t, notes, "2 images that a run leaves out are in the index")
	assert.Contains(t, notes, `the label "unknown" is one class`)
}
