package fabric

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/run"
)

// A worker cannot tell a sum that hangs from one whose summands another worker still computes, and its host may be blocked anywhere in
// the step. So while a step lasts, a goroutine asks the other workers over the ring how far their sums are. Each of these status rounds
// is an all-gather. The last round is the first in which no rank is pending, so all ranks make the same number of rounds.
//
// Ring.watch starts the rounds. The host, which is the goroutine that runs the step, then calls either Ring.join, when it has done
// its part, or Ring.abandon, when the step has failed. Until then its rank is pending.
//
// Two types describe the same rounds. statusRounds (Ring.rounds) runs them, and only the host uses that field. roundSeries (Ring.series)
// is a snapshot for the worker's watchdog, the goroutine that ends a worker which makes no progress.

// Checks say how workers notice a fabric that only half works. All workers of a generation must use the same Checks.
type Checks struct {
	// LongSums are the lengths of the long trial sums, which the workers check while they connect.
	LongSums []int
	// HangLimit is how long a sum may last once all devices have computed their summands.
	HangLimit time.Duration
}

// UsualChecks returns the Checks that runs use.
func UsualChecks() *Checks {
	return &Checks{LongSums: gpulink.LongSums(), HangLimit: gpulink.HangLimit}
}

// roundInterval returns the time between two rounds of a step. It is well below the time for which the ring may be silent before a
// worker assumes that messages are lost.
func (c *Checks) roundInterval() time.Duration { return min(time.Second/2, c.HangLimit/4) }

// sumCounts say how far the sums of a rank are. Offered counts the sums whose summands all of its devices have computed, and Ended those
// that have ended on all of them. All ranks run their sums in the same order.
type sumCounts struct{ Offered, Ended int64 }

// countsOf takes the counts from a link's tally. The tally also has Queued, the number of sums that the host has queued.
func countsOf(t gpulink.Tally) sumCounts { return sumCounts{t.Offered, t.Ended} }

// stall detects a sum that hangs. It adds up the pauses between rounds and reads no clock. So all ranks detect a hang in the same round,
// and a job that was suspended does not mistake that for a hang.
type stall struct {
	// sumNumber identifies, from 1, the open sum for which all ranks had their summands in the last round. It is 0 if there was none.
	sumNumber int64
	lasted    time.Duration // for how long that sum has been found in this state
}

// observe records a round, given the counts of all ranks and the nominal pause since the previous round. It returns for how long the
// oldest open sum has had all its summands.
func (s *stall) observe(all []sumCounts, pause time.Duration) time.Duration {
	slowest := all[0]
	for _, rank := range all {
		slowest = sumCounts{min(slowest.Offered, rank.Offered), min(slowest.Ended, rank.Ended)}
	}
	oldest := slowest.Ended + 1 // the number of the oldest sum that is still open on some rank
	switch {
	// Some rank is still computing the summands of the oldest open sum, so that sum cannot be said to hang.
	case slowest.Offered < oldest:
		*s = stall{}
	// This is the first round in which all ranks have that sum's summands, so its time starts now.
	case s.sumNumber != oldest:
		*s = stall{sumNumber: oldest}
	default:
		s.lasted += pause
	}
	return s.lasted
}

// checkForHang records a round in which a rank was pending. It aborts the link if a sum hangs.
func (r *Ring) checkForHang(all []sumCounts, pause time.Duration) error {
	limit := r.cfg.Checks.HangLimit
	if r.stall.observe(all, pause) < limit {
		return nil
	}
	// r.hang keeps the error, so that History can later tell a hang from other failures.
	r.hang = fmt.Errorf("a sum has not ended within %v, although all GPUs had computed their summands", limit)
	r.cfg.Hangs(r.hang) // the caller's hook for this failure
	r.link.Abort(r.hang)
	return r.hang
}

// roundSeries is a series of status rounds, as the watchdog of a worker sees it.
type roundSeries struct {
	ctx        context.Context // ends with the rounds
	link       gpulink.Link
	hostIsDone bool // the host has finished its part, and waits for the last round
}

// Watched is for the worker's watchdog, and any goroutine may call it. watched says that status rounds are going on, whose traffic on
// the ring is no sign of progress or of waiting. waits says that this worker has done its part, and waits for others.
func (r *Ring) Watched() (watched, waits bool) {
	series := r.series.Load()
	if series == nil || series.ctx.Err() != nil {
		return false, false
	}
	tally := series.link.Tally()
	// The worker waits if a sum with its summands is open, or if the host is done and all the sums that it has queued have ended.
	return true, tally.Offered > tally.Ended || series.hostIsDone && tally.Ended == tally.Queued
}

// roundStatus is what a rank sends in a status round. A rank is Pending until it calls join. Diverged says that its loss or its
// summands were out of range.
type roundStatus struct {
	sumCounts
	Pending, Diverged bool
}

// statusRounds runs the status rounds during a part of a step.
type statusRounds struct {
	*Ring                  // has cfg, link, peers and stall
	at     run.Step        // the step, which labels the rounds' messages
	ctx    context.Context // ends with the rounds
	cancel context.CancelFunc
	stop   chan struct{} // closed to end askUntilStopped after its current round
	result chan error    // receives the result of askUntilStopped
}

// watch starts the status rounds of a step. The host must not use the ring for anything else until it has called join or abandon.
func (r *Ring) watch(ctx context.Context, at run.Step) {
	w := &statusRounds{Ring: r, at: at, stop: make(chan struct{}), result: make(chan error, 1)}
	// The caller's context may count each of its uses as progress. Rounds are no progress, and a derived context hides them from it.
	w.ctx, w.cancel = context.WithCancel(ctx)
	r.rounds = w
	r.series.Store(&roundSeries{ctx: w.ctx, link: r.link})
	go func() { w.result <- w.askUntilStopped() }()
}

// askUntilStopped makes rounds until it is stopped. On an error it also aborts the link, for which the host may be waiting.
func (w *statusRounds) askUntilStopped() error {
	for {
		select {
		case <-w.stop:
			return nil
		case <-time.After(w.cfg.Checks.roundInterval()):
		}
		if _, err := w.makeRound(roundStatus{Pending: true}); err != nil {
			w.link.Abort(externalCause{err}) // externalCause marks an abort that is not the link's own failure.
			w.cancel()
			return err
		}
	}
}

// makeRound sends this rank's status, own, and returns the status of all ranks. It fills in the counts of own. It returns only when
// every rank has made the same round. A sum that hangs is an error.
func (w *statusRounds) makeRound(own roundStatus) ([]roundStatus, error) {
	own.sumCounts = countsOf(w.link.Tally())
	all, err := gather(w.ctx, w.peers, w.at, "sums", own) // an all-gather over the ring; "sums" names its phase
	if err != nil || !anyPending(all) {
		return all, err
	}
	var counts []sumCounts
	for _, other := range all {
		counts = append(counts, other.sumCounts)
	}
	return all, w.checkForHang(counts, w.cfg.Checks.roundInterval())
}

func anyPending(all []roundStatus) bool {
	return slices.ContainsFunc(all, func(s roundStatus) bool { return s.Pending })
}

// join waits until all workers have called it, and reports whether any has diverged. diverged says that this rank's loss or summands
// were out of range. watch must have been called before.
func (r *Ring) join(diverged bool) (bool, error) {
	w := r.rounds
	r.rounds = nil
	defer w.cancel()
	r.series.Store(&roundSeries{ctx: w.ctx, link: r.link, hostIsDone: true})
	// The goroutine finishes its current round, so that this rank stays in step with the others.
	close(w.stop)
	if err := <-w.result; err != nil {
		return false, err
	}
	// The host makes the remaining rounds itself, at the pace of the ranks that are still pending. The loop ends, because a rank that
	// stays pending for ever has a sum that hangs, or is ended by its watchdog.
	for {
		all, err := w.makeRound(roundStatus{Diverged: diverged})
		if err != nil {
			return false, err
		}
		if !anyPending(all) {
			return slices.ContainsFunc(all, func(s roundStatus) bool { return s.Diverged }), nil
		}
		// If this link has failed, the other workers may know nothing of it and wait for a sum, so this rank must not wait for them.
		if err := r.link.Err(); err != nil {
			return false, err
		}
	}
}

// abandon ends the rounds of a step that has failed, also in the middle of a round. It does nothing if no rounds are going on.
func (r *Ring) abandon() {
	w := r.rounds
	if w == nil {
		return
	}
	r.rounds = nil
	w.cancel()
	close(w.stop)
	<-w.result
}
