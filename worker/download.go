package worker

import (
	"context"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/run"
)

// download is a checkpoint on its way from the output folder. It outlives its generation, so a change of workers neither waits for it
// nor restarts it.
type download struct {
	after  run.Step // only a checkpoint after this step is wanted
	cancel context.CancelFunc
	done   chan struct{}

	fetched rundir.Fetched
	err     error
}

// downloadAfter returns the download of the newest checkpoint after a step, and begins it if necessary.
func (s *state) downloadAfter(ctx context.Context, step run.Step) *download {
	if s.download != nil && s.download.after == step {
		return s.download
	}
	s.dropDownload()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &download{after: step, cancel: cancel, done: make(chan struct{})}
	s.download = d
	folder := s.cfg.folder
	s.downloading.Go(func() {
		d.fetched, d.err = folder.Fetch(ctx, step)
		close(d.done)
		<-ctx.Done()
		d.fetched.Release()
	})
	return d
}

// dropDownload ends the current download and deletes its files, without waiting.
func (s *state) dropDownload() {
	if s.download != nil {
		s.download.cancel()
		s.download = nil
	}
}

// closeDownloads returns when no download is left.
func (s *state) closeDownloads() {
	s.dropDownload()
	s.downloading.Wait()
}
