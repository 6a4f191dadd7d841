package worker

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// A run whose images no worker can reach saves a checkpoint, and fails only at its timeout.
func TestUnreachableImagesAreAwaited(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.steps=3")
	c, out, set := newCluster(t, 1, patient), t.TempDir(), ownImages(t)
	c.create("run", r, 2)
	var workers []<-chan outcome
	for _, name := range []string{"w0", "w1"} {
		cfg := c.config("run", name, r, out)
		cfg.Data = set
		cfg.patience = patience{otherReader: time.Millisecond}
		cfg.ImageTimeout = 500 * time.Millisecond
		if name == "w0" {
			cfg.OnStep = at(2, func() { assert.NoError(t, os.Rename(set.Root, set.Root+".away")) })
		}
		workers = append(workers, start(t.Context(), cfg))
	}
	for _, done := range workers {
		require.ErrorContains(t, (<-done).err, "still unreachable after 500ms")
	}
	saved, err := checkpoint.After(rundir.Checkpoints(out), 1)
	require.NoError(t, err)
	require.NotEmpty(t, saved)
}
