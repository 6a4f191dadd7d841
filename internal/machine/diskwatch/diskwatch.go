// Package diskwatch times the synced writes to a log, so that its owner can tell a slow, a stalled and a failing disk.
package diskwatch

import (
	"context"
	"slices"
	"sync"
	"time"
)

// failureLasts is the least time for which a failed write is reported. On a full disk, some small writes succeed between failures.
const failureLasts = 5 * time.Second

// Watch runs writes one at a time, so that the duration of one does not include the wait for another.
type Watch struct {
	turn      chan struct{} // a lock; unlike a mutex, a channel lets virtual time pass
	simulated *Simulated    // nil outside tests

	mu        sync.Mutex
	writing   bool
	changed   time.Time        // when a write last began or ended
	durations [3]time.Duration // durations of the last successful writes
	failure   error
	failed    time.Time
}

// Health is what the recent writes say about a disk.
type Health struct {
	Typical time.Duration // the median of the last three writes, which ignores a single slow one
	Pending time.Duration // how long the current write has taken so far, or 0
	Idle    time.Duration // how long there has been no write, or 0
	Failure error         // error of a recent write, or nil
}

// New returns a Watch that has seen no write.
func New(ctx context.Context) *Watch {
	simulated, _ := ctx.Value(simulationKey{}).(*Simulated)
	return &Watch{turn: make(chan struct{}, 1), simulated: simulated, changed: time.Now()}
}

// Write calls write when the earlier writes have ended, and returns its error.
func (w *Watch) Write(write func() error) (err error) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	w.begin()
	if w.simulated != nil {
		err = w.simulated.write()
	}
	if err == nil {
		err = write()
	}
	w.end(err)
	return err
}

func (w *Watch) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writing = true
	w.changed = time.Now()
}

func (w *Watch) end(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	took := time.Since(w.changed)
	w.writing = false
	w.changed = time.Now()
	if err != nil {
		w.failure = err
		w.failed = w.changed
		return
	}
	w.durations = [3]time.Duration{w.durations[1], w.durations[2], took}
	if time.Since(w.failed) >= failureLasts {
		w.failure = nil
	}
}

// Health returns the state of the disk. It never waits for the disk.
func (w *Watch) Health() Health {
	w.mu.Lock()
	defer w.mu.Unlock()
	sorted := w.durations
	slices.Sort(sorted[:])
	h := Health{Typical: sorted[1], Failure: w.failure}
	if w.writing {
		h.Pending = time.Since(w.changed)
	} else {
		h.Idle = time.Since(w.changed)
	}
	return h
}
