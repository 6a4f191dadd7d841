package rundir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/checkpoint"
)

// A run that was killed before its first checkpoint may be resumed with other images, and then has another model of the same step.
func TestABestModelReplacesThatOfAnEarlierAttempt(t *testing.T) {
	w := NewWriter(t.Context(), t.TempDir(), nil, "")
	for _, weight := range []float32{1, 1, 2} {
		files := map[string][]checkpoint.Tensor{ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{weight}}}}
		require.NoError(t, w.saveBest(&Contents{checkpoint.Manifest{Step: 5}, files}))
		path, err := w.FindBest(5)
		require.NoError(t, err)
		_, stored, err := checkpoint.Load(path)
		require.NoError(t, err)
		require.Equal(t, files, stored)
	}
}
