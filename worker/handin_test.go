package worker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// slowStore takes a while for each KiB of a checkpoint and of the step log, and may then fail.
type slowStore struct {
	bucket.Store
	each time.Duration
	err  error
}

func (s slowStore) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	if !strings.HasSuffix(name, "optimizer.safetensors") && name != "steps.jsonl" {
		return s.Store.Write(ctx, name, content, size)
	}
	for at := int64(0); at < size; at += 1024 {
		if _, err := content.ReadAt(make([]byte, 1), at); err != nil {
			return err
		}
		select {
		case <-time.After(s.each):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return cmp.Or(s.err, s.Store.Write(ctx, name, content, size))
}

// openSlowStore opens a folder as a store that is slow, stalled or failing, by the scheme of its address.
func openSlowStore(_ context.Context, address string) (bucket.Store, error) {
	scheme, folder, _ := strings.Cut(address, "://")
	s := slowStore{Store: bucket.OpenDir(folder), each: 10 * time.Second}
	switch scheme {
	case "stalled":
		s.each = time.Hour
	case "failing":
		s.err = errors.New("the store is full")
	}
	return s, nil
}

var registerSlowStore = sync.OnceFunc(func() { bucket.Register(openSlowStore) })

// unheardNotes returns the notes of a worker without a coordinator.
func unheardNotes(t *testing.T) *notes {
	n := &notes{queue: make(chan note, mostNotes)}
	n.renew(t.Context())
	t.Cleanup(func() { close(n.queue) })
	go func() {
		for range n.queue {
			n.pending.Done()
		}
	}()
	return n
}

func TestAStoppedWorkerWaitsWhileItsUploadProgresses(t *testing.T) {
	registerSlowStore()
	for address, failure := range map[string]string{"slow://": "", "stalled://": "does not answer", "failing://": "the store is full"} {
		synctest.Test(t, func(t *testing.T) {
			store, err := bucket.Open(t.Context(), address+t.TempDir())
			require.NoError(t, err)
			tr := newTestTrainer(t, t.TempDir())
			cfg := tr.cfg
			cfg.patience = cfg.patience.orDefault()
			cfg.Kept = store
			cfg.folder = rundir.NewWriter(t.Context(), cfg.Out, store, "w0")
			defer cfg.folder.Close()
			tr.out.notes = unheardNotes(t)
			tr.step = 1
			require.NoError(t, tr.addLine(scoring.StepRecord{Step: 1, Reason: strings.Repeat("long", 2000)}))
			tr.standing = writer
			began := time.Now()
			err = tr.handIn(t.Context())
			if failure != "" {
				require.ErrorContains(t, err, failure)
				return
			}
			require.NoError(t, err)
			require.Greater(t, time.Since(began), 5*handInTime)
			newest, err := checkpoint.Newest(t.Context(), store, "checkpoints", 0)
			require.NoError(t, err)
			require.NotEmpty(t, newest)
		})
	}
}
