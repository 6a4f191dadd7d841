package evaluate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func TestAQueryInTheGalleryIsEmbeddedOnce(t *testing.T) {
	pool := &dataset.Split{Classes: []string{"a"}, Images: make([]dataset.Image, 6)} // equal names do not make equal images
	split := pool.Select([]int{4, 2, 5, 0, 2, 5, 1})
	split.QueryImages = 3
	d := DistinctOf(split)
	require.Equal(t, []int{0, 1, 2, 3, 6}, d.Images)
	x := []float32{4, -4, 2, -2, 5, -5, 0, 0, 1, -1, 9, 9, 9, 9}
	d.Expand(x, 2)
	require.Equal(t, []float32{4, -4, 2, -2, 5, -5, 0, 0, 2, -2, 5, -5, 1, -1}, x)
}
