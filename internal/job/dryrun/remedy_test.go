package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

// The advice for a smaller size names data.resize only if that would not follow by default.
func TestTheRemedyHalvesAStatedResize(t *testing.T) {
	var r recipe.Recipe
	r.Data.Size = 256
	r.Data.Resize = 293
	require.NotContains(t, cpuRemedy(&r), "data.resize")
	r.Data.Resize = 292
	require.Contains(t, cpuRemedy(&r), "--set data.size=128 --set data.resize=146")
}
