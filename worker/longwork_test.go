package worker

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	phase "github.com/metrixml/metrix/internal/message/progress"
)

func TestWaitingForHashesShowsTheTimeLeft(t *testing.T) {
	_, files, err := dataset.NewFiles(t.Context(), images(t))
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		var shown []phase.Status
		im, r := &imageFiles{Files: files, show: func(s phase.Status) { shown = append(shown, s) }}, &hashPass{done: make(chan struct{})}
		im.hashedCount.Store(int64(files.Len() - 20)) // while the run trained
		go func() {
			time.Sleep(time.Second / 2)
			im.hashedCount.Add(5)
			time.Sleep(time.Second)
			close(r.done)
		}()
		require.NoError(t, im.await(t.Context(), r))
		require.Len(t, shown, 2)
		require.Equal(t, "5 of 20 images hashed, 3s left", shown[0].String())
		require.True(t, shown[1].Finished())
	})
}

func TestALongPhaseIsShownAndCountsForTheWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var doing []string
		tr := &trainer{onProgress: func(p api.Progress) { doing = append(doing, p.Doing) }}
		tr.log, tr.phases = slog.New(slog.DiscardHandler), newPhases(nil)
		tr.beginPhase("quick things", 1)(1)
		require.Empty(t, doing)

		add, before := tr.beginPhase("MiB written", 4), tr.progress.done.Load()
		time.Sleep(2 * time.Second)
		add(1)
		require.Greater(t, tr.progress.done.Load(), before)
		add(3)
		require.Equal(t, []string{"1 of 4 MiB written, 6s left", ""}, doing)
	})
}

// At the end of a run, rank 0 polls a hanging checkpoint again and again. The alert for a stalled run must not take that for progress.
func TestACheckpointThatHangsIsNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		viewer := new(countedWriting)
		f := &flight{hasCheckpoint: true, sizeMiB: 4, staged: make(chan struct{})}
		f.lastWriteTime.Store(new(time.Now()))
		f.writtenMiB.Store(1)
		o := &output{state: &state{cfg: &Config{patience: patience{}.orDefault()}}, viewer: viewer, flight: f}
		o.awaitStaged()
		before := viewer.added
		require.Positive(t, before)
		o.awaitStaged()
		require.Equal(t, before, viewer.added)
	})
}

// countedWriting sums what the waits for the output folder count as done.
type countedWriting struct {
	outputViewer
	added int
}

func (c *countedWriting) beginWriting(string, int) func(int) { return func(n int) { c.added += n } }
