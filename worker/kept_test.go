package worker

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// Steps go on while an object store takes its time with a checkpoint, and the run ends only when everything is there.
func TestTrainingGoesOnDuringUploadsToAnObjectStore(t *testing.T) {
	reached, once := make(chan struct{}), sync.Once{}
	buckettest.Between(t, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "checkpoints") {
			<-reached
		}
		server.ServeHTTP(w, r)
	})
	c, r := newCluster(t, 1, patient), parse(t, "train.checkpoint_every_steps=2")
	c.create("run", r, 1)
	store, err := bucket.Open(t.Context(), buckettest.Folder(t))
	require.NoError(t, err)
	defer store.Close()
	cfg := c.config("run", "w0", r, t.TempDir())
	cfg.Kept = store
	cfg.OnStep = func(s run.Step, _ scoring.Loss) {
		if s == 10 {
			once.Do(func() { close(reached) })
		}
	}
	result, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	newest, err := checkpoint.Newest(t.Context(), store, "checkpoints", 0)
	require.NoError(t, err)
	require.Equal(t, result.Checkpoint, newest)
}

// A checkpoint in an object store that is damaged, or lacks a file, costs the steps since the one before.
func TestADamagedCheckpointInAnObjectStore(t *testing.T) {
	remote, err := bucket.Open(t.Context(), buckettest.Folder(t))
	require.NoError(t, err)
	defer remote.Close()
	tr := newTestTrainer(t, t.TempDir())
	for _, step := range []run.Step{5, 6, 7} {
		require.NoError(t, checkpoint.Publish(t.Context(), remote, "checkpoints", store(t, tr, step), 3))
	}
	fetch := func() (string, int) {
		path, skipped, err := checkpoint.Fetch(t.Context(), remote, "checkpoints", t.TempDir(), 0, 100)
		require.NoError(t, err)
		return filepath.Base(path), len(skipped)
	}
	damaged := filepath.Join(t.TempDir(), "damaged")
	require.NoError(t, os.WriteFile(damaged, []byte("damaged"), 0o644))
	require.NoError(t, remote.Put(t.Context(), "checkpoints/step-00000007/model.safetensors", damaged))
	path, skipped := fetch()
	require.Equal(t, "step-00000006", path)
	require.Equal(t, 1, skipped)
	require.NoError(t, remote.Delete(t.Context(), "checkpoints/step-00000006/optimizer.safetensors"))
	path, skipped = fetch()
	require.Equal(t, "step-00000005", path)
	require.Equal(t, 2, skipped)
}
