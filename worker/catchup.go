package worker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// Workers meet first, and load a checkpoint only if it is ahead of all of them. They learn of such a checkpoint without asking the
// store: from the plan, or from rank 0's last batch of writes.
//
// The state is what all workers hold alike (state.go), and the trainer embeds it. An empty state has no weights yet, and counts as being
// at noStep, which is -1. A state at step 0 has the initial weights, and is not trained yet.
//
// A checkpoint is fetched in the background, as a download (download.go). The state has at most one, which outlives a generation.
// dropDownload ends it and deletes its files, and closeDownloads also waits for that. t.out is the worker's output (output.go).

// start prepares the state of a worker that has not joined yet. If the run has a checkpoint, the state stays empty until the workers meet.
func (s *state) start(ctx context.Context) error {
	// Describe reads the newest checkpoint's manifest, the hashes of its images and its record of the images seen, but no weights.
	address, description, err := s.cfg.folder.Describe(rundir.ImagesFile, split.RecordFile)
	if err != nil { // There is no checkpoint, or it cannot be read. restore skips damaged checkpoints, and reports other errors.
		defer s.closeDownloads()
		return s.restore(ctx)
	}
	if err := s.initialize(); err != nil {
		return err
	}
	return s.takeDescription(address, description) // This is what workers do not hand over with the weights.
}

// restore sets the state to the newest checkpoint of this run, or to the beginning of the run.
func (s *state) restore(ctx context.Context) error {
	err := s.loadAfter(ctx, noStep)
	if !errors.Is(err, checkpoint.ErrNone) {
		return err
	}
	// There is no checkpoint, so the run begins. initialize leaves the state empty, and it stays so if the initial model cannot be loaded.
	if err := s.initialize(); err != nil {
		return err
	}
	err = s.loadPretrained()
	s.empty = err != nil
	return err
}

// loadAfter loads the newest checkpoint of a later step than the given one. The error is checkpoint.ErrNone if there is none. If ctx
// ends first, the download goes on, and a later call can use it.
func (s *state) loadAfter(ctx context.Context, step run.Step) error {
	fetching := s.downloadAfter(ctx, step)
	select {
	case <-fetching.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer s.dropDownload()
	for _, skipped := range fetching.fetched.Skipped {
		s.log.Warn("skipping a checkpoint that cannot be used", "reason", skipped.Reason)
	}
	if fetching.err != nil {
		return fetching.err
	}
	return s.load(fetching.fetched.Folder, fetching.fetched.Address)
}

// catchUp has rank 0 load a checkpoint that is ahead of all ranks, and the others if rank 0 cannot. All ranks must call it, since it
// has collectives. greetings has each rank's greeting: its step, which is noStep for an empty state, and a checksum of its state.
// catchUp returns the greetings after the loading. It does not pass the loaded state on to the other ranks.
func (t *trainer) catchUp(ctx context.Context, g *generation, greetings []greeting) ([]greeting, error) {
	// A rank knows of a checkpoint from the plan, or because one of its writes found a later one in the folder.
	knownHere := max(g.committedStep, t.out.takeLaterStep())
	checkpointSteps, err := g.allGatherUint64(ctx, "newest checkpoint", uint64(knownHere))
	if err != nil {
		return nil, err
	}
	// newest is 0 if no rank knows a checkpoint. An empty state is behind that too, and so gets restored.
	newest := run.Step(slices.Max(checkpointSteps))
	if newest > t.newestCheckpointStep { // A download from before that checkpoint is outdated.
		t.dropDownload()
	}
	t.newestCheckpointStep = newest
	var loadErr error
	// Rank 0 tries to load in the first round, and the other ranks in the second, if no rank has reached the checkpoint by then.
	for _, isThisRanksTurn := range []bool{g.Rank == 0, g.Rank != 0} {
		reachedStep := greetings[mostAdvanced(greetings)].Step
		if reachedStep >= newest {
			break
		}
		if isThisRanksTurn {
			loadErr = t.loadPatiently(ctx, reachedStep)
		}
		greetings, err = t.exchangeGreetings(ctx, g, "meeting after a checkpoint")
		if err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil { // the next generation may still need the download
		return nil, err
	}
	t.dropDownload()
	reachedStep := greetings[mostAdvanced(greetings)].Step
	if errors.Is(loadErr, checkpoint.ErrNone) { // To find no later checkpoint is no failure.
		loadErr = nil
	}
	// A failure to load ends this worker if the checkpoint is of another recipe, or if no rank has a trained state.
	if errors.Is(loadErr, ErrOtherRecipe) {
		return nil, loadErr
	}
	noneHasTrained := reachedStep <= 0
	if loadErr != nil && noneHasTrained {
		return nil, loadErr
	}
	// No rank has a state, yet this one has not failed. The ranks that have failed leave and never enter the barrier, so this rank waits
	// there until a new generation begins without them.
	if reachedStep == noStep {
		return nil, g.ring.Barrier(ctx, 0, "workers that cannot load leave") // The step 0 and the text only name the collective.
	}
	if loadErr != nil {
		t.log.Warn("the checkpoints cannot be read; continuing from the state in memory", "step", reachedStep, "error", loadErr)
	}
	return greetings, nil
}

const (
	longestLoad = time.Hour       // time after which the watchdog takes loading for a hang
	reloadPause = 2 * time.Second // pause between retries while the store is unreachable
)

// loadPatiently loads a checkpoint after the step that the workers have reached. If none has a state, it may also begin the run. If
// they have not trained yet, it retries while the store is unreachable, for as long as a worker may make no progress (patience.hangs).
func (t *trainer) loadPatiently(ctx context.Context, reachedStep run.Step) (err error) {
	// Loading shows no progress of its own. busyFor begins at once, and its result, which ends it, is deferred.
	defer t.progress.busyFor(longestLoad, t.cfg.patience.watchdogInterval())()
	deadline := time.Now().Add(t.cfg.patience.hangs)
	for {
		if reachedStep == noStep {
			err = t.restore(ctx)
		} else {
			err = t.loadAfter(ctx, reachedStep)
		}
		if err == nil {
			// The writes that were due belong to the state that has just been replaced.
			t.out.box.Drop(outbox.Scores | outbox.Checkpoint)
		}
		worthRetrying := reachedStep <= 0 && errors.Is(err, bucket.ErrAway)
		if !worthRetrying || time.Now().After(deadline) {
			return err
		}
		t.log.Warn("no worker has the state of the run, and its checkpoint cannot be read; trying again", "error", err)
		if err := clock.Sleep(ctx, reloadPause); err != nil {
			return err
		}
	}
}

// busyFor signals progress to the watchdog at every interval, until end is called or limit has passed.
func (p *progress) busyFor(limit, interval time.Duration) (end func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	var counting sync.WaitGroup
	counting.Go(func() {
		ticks := time.Tick(interval)
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-ticks:
			}
			p.done.Add(1) // The watchdog takes any change of this counter for progress.
		}
	})
	return func() {
		cancel()
		counting.Wait()
	}
}
