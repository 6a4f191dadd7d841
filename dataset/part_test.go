package dataset

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/phrase"

	"github.com/metrixml/metrix/dataset/internal/layouts"
)

// setParts returns the classes of each part of a set.
func setParts(s *Set) map[string]string {
	out := map[string][]string{}
	for _, split := range []*Split{s.Train, s.Test} {
		for i, im := range split.Images {
			part := s.Part(split, i)
			out[part] = append(out[part], split.Classes[im.Class])
		}
	}
	joined := map[string]string{}
	for part, classes := range out {
		joined[part] = strings.Join(slices.Compact(classes), " ")
	}
	return joined
}

// Folders and tables say in many ways what trains, validates and tests.
func TestPartsByTheirUsualNames(t *testing.T) {
	for names, want := range map[string]map[string]string{
		"train test":               {"train": "a0 b0", "test": "a1 b1"},
		"Train Test":               {"train": "a0 b0", "test": "a1 b1"},
		"Training Testing":         {"train": "a0 b0", "test": "a1 b1"},
		"training_set test_set":    {"train": "a0 b0", "test": "a1 b1"},
		"train test val":           {"train": "a0 b0", "test": "a1 b1", "val": "a2 b2"},
		"train test valid":         {"train": "a0 b0", "test": "a1 b1", "val": "a2 b2"},
		"TRAIN TEST Validation":    {"train": "a0 b0", "test": "a1 b1", "val": "a2 b2"},
		"train validation":         {"train": "a0 b0", "test": "a1 b1"}, // what chooses the network is then what tests it
		"training running walking": {"train": "running training", "test": "walking"},
	} {
		dir, table := t.TempDir(), "path,label,split\n"
		for i, folder := range strings.Fields(names) {
			for _, class := range []string{"a", "b"} {
				class += string(rune('0' + i))
				write(t, dir, folder+"/"+class+"/1.jpg", "")
				table += folder + "/" + class + "/1.jpg," + class + "," + folder + "\n"
			}
		}
		set, err := Open(dir, LayoutAuto)
		require.NoError(t, err, names)
		require.Equal(t, want, setParts(set), names)
		require.Equal(t, want["val"] != "", set.Validates())
		known := names == "train test" || names == "train test val" || strings.Contains(names, "walking")
		require.Equal(t, known, len(set.Corrections()) == 0, names)
		if !strings.Contains(names, "walking") {
			set, err = Open(writeTable(t, dir, table), LayoutAuto)
			require.NoError(t, err, names)
			require.Equal(t, want, setParts(set), names)
		}
	}
}

func TestAClassOfTrains(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"bus/1.jpg", "car/1.jpg", "train/1.jpg"} {
		write(t, dir, file, "")
	}
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"train": "bus car", "test": "train"}, setParts(set))
}

// What lies where it has no part in the set is said, and so are classes that may not be meant as such.
func TestWhatOneShouldKnowOfAFolder(t *testing.T) {
	for _, c := range []struct{ files, want string }{
		{"train/a/1.jpg test/b/1.jpg", ""},
		{"train/a/1.jpg test/b/1.jpg new/c/1.jpg notes/read.txt lost+found/d/1.jpg", "images beside train, test are neither trained on nor tested: new (1 image); in all, 1 of 3 images is left out, and 2 used"},
		{"train/a/1.jpg test/b/1.jpg 1.jpg", "images beside train, test are neither trained on nor tested: 1.jpg (1 image); in all, 1 of 3 images is left out, and 2 used"},
		{"a/1.jpg b/1.jpg b/x/1.jpg b/y/1.jpg 1.jpg 2.jpg README.txt", "2 images are left out, which lie in no folder of a class: 1.jpg, 2.jpg; in all, 2 of 6 images are left out, and 4 used"},
		{"animals/koala/1.jpg animals/camel/1.jpg ship/1.jpg", "the layout is ambiguous: the top folders give 2 classes such as animals, ship (--layout folder), which is taken; " +
			"the innermost folders give 3 classes such as animals/camel, animals/koala (--layout nested)"},
	} {
		dir := t.TempDir()
		for file := range strings.FieldsSeq(c.files) {
			write(t, dir, file, "")
		}
		set, err := Open(dir, LayoutAuto)
		require.NoError(t, err)
		require.Equal(t, c.want, strings.TrimSuffix(set.LeftOut(), "; "+phrase.TableAdvice(dir)))
	}
}

func TestNestedFoldersAsClasses(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"animals/koala/1.jpg", "animals/camel/1.jpg", "animals/camel/2.jpg", "things/red/1.jpg", "clothes/red/1.jpg"} {
		write(t, dir, file, "")
		write(t, dir, "parts/train/"+file, "")
		write(t, dir, "parts/test/new/"+file, "")
	}
	set, err := Open(dir+"/parts", LayoutNested)
	require.NoError(t, err)
	require.Equal(t, "animals/camel animals/koala clothes/red things/red", setParts(set)["train"])
	require.Equal(t, "new/animals/camel new/animals/koala new/clothes/red new/things/red", setParts(set)["test"])
	require.Empty(t, set.LeftOut())
	var supers []int
	for _, im := range set.Train.Images {
		supers = append(supers, im.Super)
	}
	require.Equal(t, []int{1, 1, 1, 2, 3}, supers, "animals, clothes, things")
}

// Two spellings that look the same are one class, and other labels stay as they are written.
func TestLabelsThatLookAlike(t *testing.T) {
	dir := t.TempDir()
	set, err := Open(writeTable(t, dir, "path,label,split\n1,gr\u00fcn 1,train\n2,gru\u0308n 1,train\n3,gr\u00fcn\u00a01,train\n4,Gr\u00fcn 1,train\n"+
		"5,caf\u0065\u0301,train\n6,x\u200b,test\n7,x,test\n"), LayoutAuto)
	require.NoError(t, err)
	require.Equal(t, []string{"Gr\u00fcn 1", "caf\u0065\u0301", "gr\u00fcn 1"}, set.Train.Classes)
	require.Equal(t, []string{"x"}, set.Test.Classes)
	require.Equal(t, []string{layouts.Alike}, set.Corrections())

	write(t, dir, "train/gr\u00fcn/1.jpg", "")
	write(t, dir, "test/gru\u0308n/1.jpg", "")
	set, err = Open(dir, LayoutAuto)
	require.NoError(t, err)
	require.Len(t, set.ClassesInBoth(), 1)
	require.Empty(t, set.Corrections())
}
