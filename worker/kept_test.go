package worker

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/step"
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
	cfg.OnStep = func(s run.Step, _ Loss) {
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

// Workers of earlier releases join without the earlier lines of the step log. So a generation begins to upload them before its first step, also if a
// checkpoint is due.
func TestAGenerationUploadsTheStepLogAtOnce(t *testing.T) {
	store, err := bucket.Open(t.Context(), buckettest.Folder(t))
	require.NoError(t, err)
	defer store.Close()
	cfg := trainerConfig(t, t.TempDir())
	cfg.Coordinator = newCluster(t, 1, patient).config(cfg.Run, "w0", cfg.Recipe, cfg.Out).Coordinator
	cfg.patience = cfg.patience.orDefault()
	cfg.Kept = store
	cfg.folder = rundir.NewWriter(t.Context(), cfg.Out, store, "w0")
	defer cfg.folder.Close()
	tr, err := newTrainer(cfg)
	require.NoError(t, err)
	defer tr.close()
	g := &generation{Place: &step.Place{}, journal: cfg.folder.Journal()}
	defer g.journal.Close()
	tr.out.notes = openNotes(t.Context(), discard())
	defer tr.out.notes.close()
	tr.step = 1
	tr.last = StepRecord{Step: 1, Loss: &Loss{Total: 1}}
	tr.out.checkpoint = true

	require.NoError(t, tr.out.beginLog(t.Context(), g))
	out := t.TempDir()
	uploaded := func() bool {
		if store.Get(t.Context(), "steps.jsonl", rundir.JournalFile(out)) != nil {
			return false
		}
		records, err := rundir.ReadJournal(out)
		return err == nil && len(records) == 1
	}
	require.Eventually(t, uploaded, 20*time.Second, 10*time.Millisecond)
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
	require.NoError(t, remote.Put(t.Context(), "checkpoints/step-00000007/model.safetensors", damaged, ""))
	path, skipped := fetch()
	require.Equal(t, "step-00000006", path)
	require.Equal(t, 1, skipped)
	require.NoError(t, remote.Delete(t.Context(), "checkpoints/step-00000006/optimizer.safetensors"))
	path, skipped = fetch()
	require.Equal(t, "step-00000005", path)
	require.Equal(t, 2, skipped)
}
