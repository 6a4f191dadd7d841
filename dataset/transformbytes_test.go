package dataset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

func TestColoursTakeFloats(t *testing.T) {
	tr := defaultTransform()
	require.True(t, tr.TakesBytes())
	tr.Color = 0.1
	require.False(t, tr.TakesBytes())
}

// Images that wait as bytes are resized with the same filter.
func TestBytesAreThoseOfTrain(t *testing.T) {
	src := raster.Of(formula(90, 70))
	for _, filter := range []string{FilterBilinear, FilterExact, FilterBicubic, FilterLanczos} {
		tr := plain(31, 31)
		tr.Filter = filter
		whole, waiting := make([]float32, 3*31*31), make([]byte, 3*31*31)
		tr.train(whole, src, random.Of(1, random.Test))
		require.False(t, tr.trainBytes(waiting, src, random.Of(1, random.Test)))
		for i, v := range waiting {
			require.InDelta(t, float32(v), whole[i%3*31*31+i/3], 1e-3, filter)
		}
	}
}
