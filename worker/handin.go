package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/results/outbox"
)

// A worker that is asked to stop saves its state if it was rank 0, or if it is the last worker. That rule only saves work: the output
// folder stays consistent if any number of workers save, however far behind they are.
//
// The type output makes the writes. Its box has those that are due, and its flight is the batch of writes that is under way, or nil.
// Its fault says why the folder cannot be written, and is empty if it can.

// standing is a worker's role in the last generation that began.
type standing int

const (
	outsider standing = iota // the worker has not trained, or the run has gone on without it
	follower                 // any rank but 0
	writer                   // rank 0
)

// handInTime is how long a worker that was asked to stop waits for an output folder that accepts no data.
const handInTime = 20 * time.Second

// handIn writes everything that is due, and a checkpoint of the current state, before this worker leaves. If several workers other
// than rank 0 call it, only one of them writes.
func (t *trainer) handIn(ctx context.Context) error {
	o, limit := &t.out, handInTime
	if o.fault != "" { // the fault is unlikely to end just now
		limit /= 4
	}
	ctx = context.WithoutCancel(ctx)
	deadline := time.Now().Add(limit)
	reserving, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	// Reserve elects one of the workers that were stopped together. Rank 0 writes even if it is not the one.
	isElected, release := t.cfg.folder.Reserve(reserving, int64(t.step))
	defer release()
	if !isElected && t.standing != writer {
		return nil
	}
	o.box.Add(outbox.Scores | outbox.Checkpoint)
	// Hurry ends any pause between retries.
	o.box.Hurry()
	err := o.flush(ctx, deadline)
	o.owesLog = err == nil // The worker that has written last completes the step log later, in completeLog.
	// Wait until the coordinator has been told of the checkpoint, since the worker that continues the run must learn of it.
	o.notes.settle(lastNotes)
	return err
}

// flush makes the writes that are due, and returns once all but the step log are stored. Time spent writing or uploading does not
// count against the deadline. A write that fails after the deadline is not retried.
func (o *output) flush(ctx context.Context, deadline time.Time) error {
	const asIfCompared = true // A worker that leaves cannot compare its state with others.
	for idleLeft := time.Until(deadline); idleLeft > 0; {
		if err := o.deliver(asIfCompared); err != nil {
			return err
		}
		// Nothing is left to do if the folder has a later checkpoint than this state, or if at most the step log is unstored.
		if o.isBehind() || !o.box.Unstored().Urgent() {
			return nil
		}
		awaitsRetry := o.fault != "" && o.flight == nil
		if awaitsRetry && time.Now().After(deadline) {
			break
		}
		idleLeft -= o.awaitBriefly(ctx)
	}
	return errors.New(cmp.Or(o.fault, "the output folder does not answer"))
}

// awaitBriefly waits for the batch in flight, and returns the time in which that has made no progress.
func (o *output) awaitBriefly(ctx context.Context) (idle time.Duration) {
	const wait = 100 * time.Millisecond
	o.awaitStaged() // The wait for this machine's disk counts as progress.
	o.awaitFlightOrPause(ctx, wait)
	if o.state.cfg.folder.Transferring() {
		return 0
	}
	return wait
}

// awaitFlight waits for the batch in flight while that progresses, and returns its error.
func (o *output) awaitFlight() error {
	f := o.flight
	if f == nil {
		return nil
	}
	idleLeft := handInTime
	for !isClosed(f.done) {
		if idleLeft <= 0 {
			return errors.New("the output folder does not answer")
		}
		idleLeft -= o.awaitBriefly(context.Background())
	}
	return f.err
}

// completeLog stores the whole step log of a run that stops or fails. The worker has left by then, so nobody waits for it.
// Only the worker that has written last does so, and only if the folder can be written.
func (o *output) completeLog() error {
	if !o.owesLog || o.fault != "" || o.state.empty {
		return nil
	}
	o.mustMergeLog = true
	// After the batch in flight, one more batch merges the segments of the step log.
	if err := errors.Join(o.appendLiveFiles(), o.awaitFlight()); err != nil {
		return err
	}
	return errors.Join(o.launch(outbox.Log), o.awaitFlight())
}

// lastPatience bounds how long a worker that has left waits to learn whether others are alive. It is longer than a member's lease.
const lastPatience = 3 * time.Second

// statusPause, times the number of workers, is the pause before a request for the status. A larger run needs a longer pause, since the
// status lists all workers, and all may ask for it.
const statusPause = 4 * time.Millisecond

// isLastWorker reports, after this worker has left, that no member with its state has sent a heartbeat since: all are stopped or dead.
// In doubt it reports true, which costs at most a needless checkpoint. It reports false if the run is over.
func (m *member) isLastWorker(ctx context.Context) bool {
	leftAt := time.Now()
	pause := min(time.Duration(m.trainer.world)*statusPause, lastPatience/2)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPatience)
	defer cancel()
	for {
		if clock.Sleep(ctx, pause) != nil {
			return true
		}
		secondsGone := time.Since(leftAt).Seconds()
		s, err := m.cfg.Coordinator.Status(ctx)
		i := slices.IndexFunc(s.Runs, func(r api.RunStatus) bool { return r.Run == m.cfg.Run })
		if err != nil || i < 0 {
			return true
		}
		r := s.Runs[i]
		// A member continues the run if it has sent a heartbeat since this worker left, and is at most one step behind it.
		continues := func(other api.MemberStatus) bool {
			return other.Silence < secondsGone && other.Progress.Step >= m.trainer.step-1
		}
		if r.Phase.Over() || slices.ContainsFunc(r.Members, continues) {
			return false
		}
		if len(r.Members) == 0 {
			return true
		}
		// Members are left, but none is known to continue. They get time for another heartbeat.
		pause = max(pause, api.Interval/2)
	}
}
