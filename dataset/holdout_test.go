package dataset

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Held-out classes are not trained on, the classes of the test split play no part, and files and their pack give the same images.
func TestHoldOut(t *testing.T) {
	files, err := Open(fixture(t, LayoutSOP), LayoutSOP)
	require.NoError(t, err)
	packed, _ := packOf(t, files, Delivery{})
	held, err := files.HoldOut(0.25)
	require.NoError(t, err)
	require.Equal(t, []string{files.Train.Classes[3], files.Train.Classes[7], files.Train.Classes[11]}, held.Test.Classes)
	require.Len(t, held.Train.Classes, 10)
	require.Empty(t, held.ClassesInBoth())
	require.Len(t, held.Train.Images, len(files.Train.Images)-len(held.Test.Images))
	for _, split := range []*Split{held.Train, held.Test} {
		for _, im := range split.Images {
			was := slices.IndexFunc(files.Train.Images, func(f Image) bool { return f.Path == im.Path })
			require.Equal(t, files.Train.Classes[files.Train.Images[was].Class], split.Classes[im.Class])
		}
	}
	again, err := packed.HoldOut(0.25)
	require.NoError(t, err)
	requireSameDelivery(t, held, again)

	_, err = files.HoldOut(0.1)
	require.ErrorContains(t, err, "holds out 1 of 13 training classes")
}

// The classes of a folder val are held out, also from a pack.
func TestHoldOutTheFolderVal(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"train/b", "train/d", "val/a", "val/c", "test/e"} {
		write(t, dir, name+"/1.png", string(pngBytes(t, picture(8, 8))))
	}
	files, err := Open(dir, LayoutFolder)
	require.NoError(t, err)
	packed, _ := packOf(t, files, Delivery{})
	for _, set := range []*Set{files, packed} {
		require.Equal(t, []string{"b", "d", "a", "c"}, set.Train.Classes)
		require.True(t, set.Validates())
		held, err := set.HoldOut(0)
		require.NoError(t, err)
		require.Equal(t, []string{"b", "d"}, held.Train.Classes)
		require.Equal(t, []string{"a", "c"}, held.Test.Classes)
		_, err = set.HoldOut(0.5)
		require.ErrorContains(t, err, "set data.validation to 0")
	}
	require.FileExists(t, files.Train.File(3))
}
