package dataset

import (
	"image"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever looks like a label, a split, a camera or a box is used, or named as unused.
func TestDatasetsAsPeopleExportThem(t *testing.T) {
	const ab = "file_name,label\n1.jpg,a\n2.jpg,b\n"
	for name, c := range map[string]struct {
		files       []string
		tables      map[string]string
		train, test []string // classes
		halved      bool
		note        string
	}{
		"unlabelled test folder": {files: []string{"train/{a,b}/1.jpg", "test/unknown/{1,2}.jpg"}, halved: true, note: "have no labels"},
		"Tiny ImageNet":          {files: []string{"train/{a,b}/images/1.jpg", "{val,test}/images/1.jpg"}, halved: true, note: "have no labels"},
		"Dogs vs. Cats":          {files: []string{"train/{a,b}.{0,1}.jpg", "test1/{1,2}.jpg"}, halved: true, note: "test1 have no labels"},
		"val in place of test":   {files: []string{"{train,val}/{a,b}/1.jpg", "test/1.jpg"}, test: []string{"a", "b"}, note: "have no labels"},
		"VeRi": {
			files: []string{"image_train/{1,2}_c00{1,2}_0.jpg", "image_{query,test}/{3,4}_c00{1,2}_0.jpg"}, train: []string{"1", "2"}, test: []string{"3", "4"},
		},
		"classes that only look like splits": {files: []string{"{test1,test2}/1.jpg"}, train: []string{"test1"}, test: []string{"test2"}, halved: true},
		"Hugging Face": {
			files: []string{"{train,test}/{1,2}.jpg"}, tables: map[string]string{"train/metadata.csv": ab, "test/metadata.csv": ab}, test: []string{"a", "b"}, note: "metadata.csv",
		},
		"Hugging Face, unlabelled test": {
			files: []string{"{train,test}/{1,2}.jpg"}, tables: map[string]string{"train/metadata.csv": ab, "test/metadata.csv": "file_name\n1.jpg\n"}, halved: true, note: "have no labels",
		},
		"Roboflow": {
			files:  []string{"{train,valid}/{1,2}.jpg"},
			tables: map[string]string{"train/_classes.csv": "filename, a, b\n1.jpg, 1, 0\n2.jpg, 0, 1\n", "valid/_classes.csv": "filename, a, b\n1.jpg, 1, 1\n2.jpg, 0, 0\n"},
			test:   []string{"a + b"}, note: "_classes.csv",
		},
		"Shopee":           {files: []string{"{train,test}_images/{1,2}.jpg"}, tables: map[string]string{"train.csv": ab + "1.jpg,a\n"}, halved: true, note: "train.csv"},
		"Google Landmarks": {files: []string{"train/0/0/0/000{e,f}.jpg"}, tables: map[string]string{"train.csv": "id,landmark_id\n000e,a\n000f,b\n"}, halved: true, note: "train.csv"},
		"lines end in CR":  {files: []string{"{1,2}.jpg"}, tables: map[string]string{"labels.csv": "path;label\r1.jpg;a\r2.jpg;b\r"}, halved: true, note: "labels.csv"},
		"a table that fails": {
			files: []string{"{a,b}/1.jpg"}, tables: map[string]string{"train.csv": "path,label\na/1.jpg,x\na/1.jpg,y\n"}, halved: true, note: "is a duplicate",
		},
		"a table of other files":  {files: []string{"{a,b}/1.jpg"}, tables: map[string]string{"train.csv": ab}, halved: true, note: "train.csv is not used"},
		"a table of another name": {files: []string{"{a,b}/1.jpg"}, tables: map[string]string{"mine.csv": ab}, halved: true, note: "mine.csv are not used"},
		"unused columns": {
			files: []string{"{1,2}.jpg"}, tables: map[string]string{"labels.csv": "path,label,fold,title\n1.jpg,a,0,x\n2.jpg,b,1,y\n"}, halved: true, note: "fold is not used",
		},
		"one camera": {
			files: []string{"{1,2}.jpg"}, tables: map[string]string{"labels.csv": "path,label,camera\n1.jpg,a,0\n2.jpg,b,0\n"}, halved: true, note: "cameras are not used",
		},
		"unidentified animals": {files: []string{"{a,unknown}/1.jpg"}, test: []string{"unknown"}, halved: true, note: `"unknown" is one class`},
		"a class in each camera's folder": {
			files: []string{"c{1,2}/{a,b}/{1,2}.jpg"}, train: []string{"c1/a", "c1/b"}, test: []string{"c2/a", "c2/b"}, halved: true, note: "--pattern",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := tree(t, strings.Join(c.files, " "))
			for file, text := range c.tables {
				write(t, dir, file, text)
			}
			set, err := Open(dir, LayoutAuto)
			require.NoError(t, err)
			train, test := []string{"a", "b"}, []string{"b"}
			if c.halved {
				train = train[:1]
			}
			if c.train != nil {
				train = c.train
			}
			if c.test != nil {
				test = c.test
			}
			require.Equal(t, train, set.Train.Classes)
			require.Equal(t, test, set.Test.Classes)
			require.Equal(t, c.halved, set.Halved)
			require.Contains(t, set.LeftOut(), c.note)
			require.FileExists(t, set.Test.File(0))
		})
	}
}

func TestCamerasSurviveFoldersOfIdentities(t *testing.T) {
	dir := tree(t, "0001/0001_c{1,2}s1_000001_00.jpg 0002/0002_c{1,2}s1_000001_00.jpg")
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, []int{1, 2}, []int{set.Test.Images[0].Camera, set.Test.Images[1].Camera})
}

func TestBoxInOneColumn(t *testing.T) {
	set, err := Open(writeTable(t, t.TempDir(), "path,identity,bbox\n1.jpg,a,\"[8, 8.5, 16, 12]\"\n2.jpg,b,[]\n"), LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, image.Rect(8, 8, 24, 21), set.Train.Images[0].Box)
	require.Empty(t, set.Test.Images[0].Box)
	_, err = Open(writeTable(t, t.TempDir(), "path,identity,bbox\n1.jpg,a,8 8 16\n"), LayoutAuto)
	require.ErrorContains(t, err, "four numbers")

	require.Empty(t, boxNotes(set.Train, "train", []fileCheck{{size: image.Pt(20, 20)}}))
	require.Empty(t, boxNotes(set.Test, "test", []fileCheck{{size: image.Pt(20, 20)}}))
	require.Len(t, boxNotes(set.Train, "train", []fileCheck{{size: image.Pt(12, 12)}}), 1)
}
