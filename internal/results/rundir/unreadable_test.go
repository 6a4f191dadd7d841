package rundir

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/simstore"
)

// makeUnreadable lets every read of a file or folder fail until restore is called. Unlike a lack of permission, a loop of links also
// stops root.
func makeUnreadable(t *testing.T, path string) (restore func()) {
	t.Helper()
	aside := filepath.Join(t.TempDir(), "aside")
	require.NoError(t, os.Rename(path, aside))
	require.NoError(t, os.Symlink(path, path))
	return func() {
		require.NoError(t, os.Remove(path))
		require.NoError(t, os.Rename(aside, path))
	}
}

// storedRun stores the checkpoints of the steps 4 and 8 in a folder, with the best model of step 8.
func storedRun(t *testing.T, out string) *Writer {
	t.Helper()
	w := NewWriter(t.Context(), out, nil, "")
	t.Cleanup(w.Close)
	require.NoError(t, w.Check())
	for _, b := range []Batch{evaluated(4, nil), evaluated(8, nil)} {
		b.Keep = 2
		store(t, w, b)
	}
	return w
}

func TestARunDoesNotGoBackBehindAnUnreadableCheckpoint(t *testing.T) {
	out := t.TempDir()
	w := storedRun(t, out)
	restore := makeUnreadable(t, filepath.Join(out, stepName(checkpointsName, 8), "model.safetensors"))
	fetched, err := w.Fetch(t.Context(), 0)
	fetched.Release()
	assert.ErrorIs(t, err, checkpoint.ErrUnreadable)
	_, _, err = (*Mirror)(nil).ResumeFrom(t.Context(), out)
	require.ErrorContains(t, err, "try again when it can be read")
	assert.NotContains(t, err.Error(), "start from the beginning")

	restore()
	require.EqualValues(t, 8, store(t, w, evaluated(6, nil)).Ahead)
}

func TestAFolderThatCannotBeListedIsNotEmpty(t *testing.T) {
	out := t.TempDir()
	w := storedRun(t, out)
	makeUnreadable(t, Checkpoints(out))
	_, err := NewestStep(t.Context(), out)
	assert.Error(t, err)

	behind := evaluated(6, nil)
	behind.Checkpoint = nil
	_, err = w.Store(behind)
	assert.Error(t, err)
	assert.NoDirExists(t, filepath.Join(out, stepName(bestName, 6)))
}

// The refitted model was trained on the held-out images, so it must not stand in for the tested one.
func TestAnUnreadableRefitIsStillARefit(t *testing.T) {
	out := t.TempDir()
	storedRun(t, out)
	storedRun(t, Refit(out))
	refitted := filepath.Join(Refit(out), stepName(bestName, 8))
	for _, path := range []string{filepath.Join(refitted, manifestName), filepath.Join(refitted, "model.safetensors"), Best(out)} {
		restore := makeUnreadable(t, path)
		for _, name := range []string{out, Best(Refit(out))} {
			_, err := BeforeRefit(name)
			assert.ErrorIs(t, err, checkpoint.ErrUnreadable, "%s, without %s", name, path)
		}
		restore()
	}
	tested, err := BeforeRefit(out)
	require.NoError(t, err)
	require.DirExists(t, filepath.Join(tested, "step-00000008"))
	require.NotContains(t, tested, Refit(out))

	makeUnreadable(t, filepath.Join(refitted, manifestName))
	_, err = FindCheckpoint(refitted)
	require.ErrorIs(t, err, checkpoint.ErrUnreadable)
}

func TestAnOutageLeavesTheCopyOfACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := simstore.New(simstore.Amazon(), 0)
		w := simulatedWriter(t, service, "writer")
		store(t, w, evaluated(4, nil))
		client := service.Client("reader")
		ctx, copies := client.Context(t.Context()), t.TempDir()
		folder, err := bucket.Open(ctx, w.Address(w.out))
		require.NoError(t, err)
		defer folder.Close()
		copied, _, err := checkpoint.Fetch(ctx, folder, checkpointsName, copies, 0, 4)
		require.NoError(t, err)

		// The store goes away after the listing.
		service.Served = func(simstore.Request, int) { client.Fail(simstore.Unavailable, time.Hour) }
		_, skipped, err := checkpoint.Fetch(ctx, folder, checkpointsName, copies, 0, 4)
		require.ErrorIs(t, err, bucket.ErrAway)
		require.Empty(t, skipped)
		_, err = checkpoint.Verify(copied)
		require.NoError(t, err)
	})
}
