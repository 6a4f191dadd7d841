package rundir

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

func writerInBucket(t *testing.T, name string) *Writer {
	store, err := bucket.Open(t.Context(), "s3://runs/run")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	w := NewWriter(t.Context(), t.TempDir(), store, name)
	t.Cleanup(w.Close)
	return w
}

func TestWorkersThatStartTogetherAreNotThrottled(t *testing.T) {
	server := buckettest.StrictStore(t)
	var workers errgroup.Group
	for range 8 {
		workers.Go(writerInBucket(t, "w").Check)
	}
	require.NoError(t, workers.Wait())
	require.Empty(t, server.Throttled())
}
