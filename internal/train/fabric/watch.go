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
// the step. So while a step lasts, a goroutine asks the other workers over the ring how far their sums are. Each round of questions is an
// all-gather. The rounds end with the first in which no rank is pending, so all ranks make the same ones.

// Checks are what workers do to notice a fabric that half works. All workers of a generation give the same.
type Checks struct {
	// LongSums are the lengths of the further sums that are checked in connecting.
	LongSums []int
	// HangLimit is how long a sum may last once all devices have computed their summands.
	HangLimit time.Duration
}

// UsualChecks are those of a run.
func UsualChecks() *Checks {
	return &Checks{LongSums: gpulink.LongSums(), HangLimit: gpulink.HangLimit}
}

// askEvery is the time between two rounds of a step. It is well below the silence after which a worker takes frames for lost.
func (c *Checks) askEvery() time.Duration { return min(time.Second/2, c.HangLimit/4) }

// marks say how far the sums of a rank are. They are those of gpulink.Tally.
type marks struct{ Offered, Ended int64 }

func marksOf(t gpulink.Tally) marks { return marks{t.Offered, t.Ended} }

// stall finds a sum that hangs. It counts the pauses between rounds and reads no clock, so all ranks find it in the same round, and a job
// that was suspended does not.
type stall struct {
	number int64 // of the sum for which all had their summands in the last round, from 1; 0 if there was none
	lasted time.Duration
}

// observe takes a round that followed a pause, and returns for how long the oldest open sum has had all summands.
func (s *stall) observe(all []marks, pause time.Duration) time.Duration {
	least := all[0]
	for _, m := range all {
		least = marks{min(least.Offered, m.Offered), min(least.Ended, m.Ended)}
	}
	switch oldest := least.Ended + 1; {
	case least.Offered < oldest:
		*s = stall{}
	case s.number != oldest:
		*s = stall{number: oldest}
	default:
		s.lasted += pause
	}
	return s.lasted
}

// checkForHang takes a round in which a rank was pending. It ends the link if a sum hangs.
func (r *Ring) checkForHang(all []marks, pause time.Duration) error {
	limit := r.cfg.Checks.HangLimit
	if r.stall.observe(all, pause) < limit {
		return nil
	}
	r.hang = fmt.Errorf("a sum has not ended within %v, although all GPUs had computed their summands", limit)
	r.cfg.Hangs(r.hang)
	r.link.Abort(r.hang)
	return r.hang
}

// asking is a series of rounds, as the watchdog of a worker sees it.
type asking struct {
	ctx  context.Context // ends with the rounds
	link gpulink.Link
	done bool // the host has come to their end
}

// Watched reports whether the workers are asking each other about their sums. The ring then shows neither progress nor waiting. waits says
// that this worker has done its part. Any goroutine may call it.
func (r *Ring) Watched() (watched, waits bool) {
	a := r.asking.Load()
	if a == nil || a.ctx.Err() != nil {
		return false, false
	}
	t := a.link.Tally()
	return true, t.Offered > t.Ended || a.done && t.Ended == t.Queued
}

// word is what a rank says in a round of a step.
type word struct {
	marks
	Pending, Diverged bool
}

// rounds are those of a part of a step.
type rounds struct {
	*Ring
	at     run.Step
	ctx    context.Context
	cancel context.CancelFunc
	stop   chan struct{}
	result chan error
}

// watch begins the rounds, which have the ring until join or abandon.
func (r *Ring) watch(ctx context.Context, at run.Step) {
	w := &rounds{Ring: r, at: at, stop: make(chan struct{}), result: make(chan error, 1)}
	w.ctx, w.cancel = context.WithCancel(ctx) // which also hides the rounds from a parent that counts its uses as progress
	r.rounds = w
	r.asking.Store(&asking{ctx: w.ctx, link: r.link})
	go func() { w.result <- w.askMeanwhile() }()
}

// askMeanwhile makes rounds until it is stopped. Its error also ends the link, for which the host may be waiting.
func (w *rounds) askMeanwhile() error {
	for {
		select {
		case <-w.stop:
			return nil
		case <-time.After(w.cfg.Checks.askEvery()):
		}
		if _, err := w.ask(word{Pending: true}); err != nil {
			w.link.Abort(external{err})
			w.cancel()
			return err
		}
	}
}

// ask makes one round.
func (w *rounds) ask(own word) ([]word, error) {
	own.marks = marksOf(w.link.Tally())
	all, err := gather(w.ctx, w.peers, w.at, "sums", own)
	if err != nil || !anyPending(all) {
		return all, err
	}
	var reached []marks
	for _, other := range all {
		reached = append(reached, other.marks)
	}
	return all, w.checkForHang(reached, w.cfg.Checks.askEvery())
}

func anyPending(all []word) bool {
	return slices.ContainsFunc(all, func(w word) bool { return w.Pending })
}

// join waits until all workers have called it, and reports whether any has diverged.
func (r *Ring) join(diverged bool) (bool, error) {
	w := r.rounds
	r.rounds = nil
	defer w.cancel()
	r.asking.Store(&asking{ctx: w.ctx, link: r.link, done: true})
	close(w.stop)
	err := <-w.result
	for err == nil { // a rank that stays pending for ever has a sum that hangs, or is ended by its watchdog
		var all []word
		all, err = w.ask(word{Diverged: diverged})
		if err == nil && !anyPending(all) {
			return slices.ContainsFunc(all, func(w word) bool { return w.Diverged }), nil
		}
		if err == nil {
			err = r.link.Err() // of which the others may know nothing, while they wait for a sum
		}
	}
	return false, err
}

// abandon ends the rounds of a step that has failed.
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
