package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/facts"
)

func TestUprightImagesAreSqueezedSooner(t *testing.T) {
	for _, c := range []struct {
		aspect       float64
		version, fit string
	}{{2.0 / 3, "6", "squeeze"}, {2.0 / 3, "5", "crop"}, {3.0 / 4, "6", "crop"}, {1.5, "6", "crop"}, {16.0 / 9, "6", "squeeze"}} {
		known := facts.All[Recipe]{AspectRatios: func(*Recipe) []float64 { return []float64{c.aspect} }}
		r, _, _, err := Resolve("features", []string{"version=" + c.version}, known)
		require.NoError(t, err)
		require.Equal(t, c.fit, r.Data.Fit, c)
	}
}
