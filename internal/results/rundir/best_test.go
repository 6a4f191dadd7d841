package rundir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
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

// A finished run that selects no model is extended. Its earlier model must not hide the checkpoints, and none is missed in its place.
func TestACheckpointStandsForADeferredBestModel(t *testing.T) {
	out := t.TempDir()
	w := NewWriter(t.Context(), out, nil, "")
	files := map[string][]checkpoint.Tensor{ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}
	require.NoError(t, w.saveBest(&Contents{checkpoint.Manifest{Step: 5}, files}))
	for i, bestAt := range []int64{5, 7} {
		step := int64(6 + i)
		b := Batch{Progress: Progress{Step: run.Step(step)}, BestAt: bestAt, DefersBest: true, Keep: 1}
		b.Checkpoint = &Contents{checkpoint.Manifest{Step: step, Extra: map[string]string{}}, files}
		var receipt Receipt
		require.NoError(t, w.storeModels(&b, &receipt))
		require.NoError(t, receipt.Warning)
		found, err := FindCheckpoint(out)
		require.NoError(t, err)
		require.Equal(t, filepath.Join(out, stepName(checkpointsName, step)), found)
	}
}

// ErrBestLost ends a run, whereas a write with any other error is retried.
func TestAnUnreadableCheckpointIsNoLostBestModel(t *testing.T) {
	out := t.TempDir()
	w := NewWriter(t.Context(), out, nil, "")
	c := evaluated(4, nil).Checkpoint
	path, err := checkpoint.Save(Checkpoints(out), c.Manifest, c.Files, 1)
	require.NoError(t, err)
	model := filepath.Join(path, "model.safetensors")
	require.NoError(t, os.Remove(model))
	require.ErrorIs(t, w.saveCheckpointAsBest(path, 4), ErrBestLost)

	require.NoError(t, os.Symlink(model, model))
	err = w.saveCheckpointAsBest(path, 4)
	require.ErrorContains(t, err, "cannot be read")
	require.NotErrorIs(t, err, ErrBestLost)
}
