package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUprightImagesAreSqueezedSooner(t *testing.T) {
	for _, c := range []struct {
		aspect float64
		fit    string
	}{{2.0 / 3, "squeeze"}, {3.0 / 4, "crop"}, {1.5, "crop"}, {16.0 / 9, "squeeze"}} {
		known := Facts{AspectRatios: func(*Recipe) []float64 { return []float64{c.aspect} }}
		r, _, _, err := Resolve("features", nil, known)
		require.NoError(t, err)
		require.Equal(t, c.fit, r.Data.Fit, c)
	}
}
