package rundir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

// A run that was killed before its first checkpoint may be resumed with other images, and then has another model of the same step.
func TestABestModelReplacesThatOfAnEarlierAttempt(t *testing.T) {
	w := NewWriter(t.Context(), t.TempDir(), nil, "")
	for _, weight := range []float32{1, 1, 2} {
		files := map[string][]checkpoint.Tensor{ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{weight}}}}
		require.NoError(t, w.SaveBest(checkpoint.Manifest{Step: 5}, files))
		path, err := w.FindBest(5)
		require.NoError(t, err)
		_, stored, err := checkpoint.Load(path)
		require.NoError(t, err)
		require.Equal(t, files, stored)
	}
}

// A rank 0 is replaced before it uploads its best model. When it is rank 0 again, others have stored a better one.
func TestAnOutdatedBestModelIsNoLongerDue(t *testing.T) {
	out := t.TempDir()
	store, err := bucket.Open(t.Context(), buckettest.File(t, out))
	require.NoError(t, err)
	w := NewWriter(t.Context(), t.TempDir(), store, "w0")
	defer w.Close()
	files := map[string][]checkpoint.Tensor{ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}
	require.NoError(t, w.SaveBest(checkpoint.Manifest{Step: 5}, files))
	_, err = w.Save(checkpoint.Manifest{Step: 12}, files, 1, 10)
	require.NoError(t, err)
	require.NoError(t, w.kept.publish())
	require.Contains(t, stepFolders(Checkpoints(out)), int64(12))
}
