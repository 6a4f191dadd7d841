package rundir

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/run"
)

// In an object store, too, a rank 0 that was replaced writes nothing more, and its successor has all its lines.
func TestAWriterThatWasReplacedDoesNoHarmInAnObjectStore(t *testing.T) {
	address := buckettest.Folder(t)
	open := func() *bucket.Folder {
		store, err := bucket.Open(t.Context(), address)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return store
	}
	writer := func(name string) *Journal {
		w := NewWriter(t.Context(), t.TempDir(), open(), name)
		t.Cleanup(w.Close)
		require.NoError(t, w.Check())
		return w.Journal()
	}
	inStore := func() []run.Step {
		copied := filepath.Join(t.TempDir(), logName)
		require.NoError(t, open().Get(t.Context(), logName, copied))
		return stepsIn(t, filepath.Dir(copied))
	}
	first, second := writer("w0"), writer("w1")
	require.NoError(t, first.Write(2, false, logged(t, 1, 1, 2)))
	require.NoError(t, first.kept.copy())
	require.NoError(t, first.Write(3, false, logged(t, 1, 1, 2, 3)))
	require.Equal(t, []run.Step{1, 2}, inStore())

	require.NoError(t, second.Write(4, false, logged(t, 2, 3, 4)))
	require.ErrorIs(t, first.kept.copy(), ErrReplaced)
	require.NoError(t, second.kept.copy())
	require.Equal(t, []run.Step{1, 2, 3, 4}, inStore())
	require.NoError(t, os.Remove(first.path), "it is this worker's own")
	require.NoError(t, first.Close())
	require.NoError(t, second.Close())
}

// A writer that is replaced while it copies leaves no checkpoint without its lines.
func TestALogThatIsTakenWhileItIsWritten(t *testing.T) {
	server := buckettest.EndingKeys(t)
	open := func() *bucket.Folder {
		store, err := bucket.Open(t.Context(), "s3://runs/run")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return store
	}
	old, next := NewWriter(t.Context(), t.TempDir(), open(), "w0"), NewWriter(t.Context(), t.TempDir(), open(), "w1")
	defer old.Close()
	defer next.Close()
	log := old.Journal()
	defer log.Close()
	require.NoError(t, log.Write(2, false, logged(t, 1, 1, 2)))
	require.NoError(t, old.kept.copy())
	require.NoError(t, log.Write(3, false, logged(t, 1, 1, 2, 3)))
	server.Served = func(r *http.Request) {
		if r.Method == http.MethodGet && r.URL.Path == "/runs/run/"+logName { // what the next one has is not the newest now
			server.Served = nil
			assert.NoError(t, old.kept.copy())
		}
	}
	require.NoError(t, next.kept.take())
	require.Equal(t, []run.Step{1, 2, 3}, stepsIn(t, next.out))

	server.Served = func(r *http.Request) {
		if r.Method == http.MethodPut && r.URL.Path == "/runs/run/"+logName {
			server.Served = nil
			assert.NoError(t, old.kept.take())
		}
	}
	require.ErrorIs(t, next.kept.copy(), ErrReplaced)
}
