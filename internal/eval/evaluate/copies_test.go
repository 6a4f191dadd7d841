package evaluate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func TestACopyTakesTheCameraOrJoinsTheGroupOfItsOriginal(t *testing.T) {
	test := &dataset.Split{Classes: []string{"a"}, QueryImages: 1, Identical: []int{0, 0, 2}}
	test.Images = []dataset.Image{{Path: "q", Camera: 1}, {Path: "copy", Camera: 2}, {Path: "other", Camera: 2}}
	ids := RelationsOf(test).IDs
	require.Equal(t, ids[0], ids[1])
	require.NotEqual(t, ids[0], ids[2], "the second camera's own image is still a match")

	test.Images = []dataset.Image{{Path: "q", Group: 1}, {Path: "copy", Group: 2}, {Path: "other", Group: 2}}
	ids = RelationsOf(test).IDs
	require.Equal(t, []int64{ids[0], ids[0], ids[0]}, ids)
}

func TestNearCopiesCountOnlyBetweenQueriesAndGallery(t *testing.T) {
	test := &dataset.Split{Classes: []string{"a"}, QueryImages: 3, Images: make([]dataset.Image, 6)}
	require.Empty(t, NearCopies(test, [][2]int{{0, 1}, {4, 5}}))
	require.Contains(t, NearCopies(test, [][2]int{{0, 3}, {0, 4}, {5, 2}}), "2 of the 3 queries")
}
