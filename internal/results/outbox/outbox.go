// Package outbox decides what a worker writes to the output folder, and when. Events go in, and due writes come out. It has neither
// a clock nor I/O.
//
// Every worker has a Box, but only rank 0 writes. A rank 0 that cannot write may yield: hand its role to a worker that can.
//
// A batch is a set of writes that are stored together. Next proposes one, Begin puts it in flight, and Stored, Deferred or Failed
// ends it. A write is due while it waits for a batch. A state is compared once the workers have checked that their copies of it
// are equal.
//
// A yield takes three stages. Rank 0 has failed for long enough (SeeksWriter). Another worker reports that it can write (Offer), upon
// which rank 0 tries again. If that attempt fails too, the next Offer tells it to yield.
//
// # Invariants
//
//   - A write stays due until it is stored, on every rank. Whoever becomes rank 0 makes up for its predecessor.
//   - One batch of writes is in flight at a time. What becomes due meanwhile joins the next batch.
//   - A checkpoint is taken only of a state that the workers have compared.
//   - Rank 0 yields only if it has failed again after another worker could write.
//
// No decision here is needed for safety: package rundir lets any worker write at any time.
package outbox

import "time"

// Writes is a set of things to store.
type Writes uint8

// The kinds of writes.
const (
	Log        Writes = 1 << iota // the step log, which every batch has
	Scores                        // the files of evaluations, and the best model
	Checkpoint                    // the whole state
	Delivery                      // the check that the best model can be loaded
	Result                        // the result of the finished run
)

// Has reports whether w and some have a write in common.
func (w Writes) Has(some Writes) bool { return w&some != 0 }

// Urgent reports whether the set has more than the step log.
func (w Writes) Urgent() bool { return w.Has(^Log) }

const (
	logEvery     = 20 * time.Second       // interval between two batches that have only the step log
	firstPause   = 100 * time.Millisecond // pause after a failure; it doubles up to longestPause
	longestPause = 30 * time.Second

	mostDoublings = 10 // each yield doubles the patience of SeeksWriter, at most this many times
)

// Box holds the due writes of one worker. The zero value has none.
type Box struct {
	due, inFlight Writes // a write is in both if it has become due again during its batch
	// failed has the writes that have failed, and were not stored since. Every failure also sets Log, which thus says that the folder
	// has not worked since.
	failed Writes

	batchAt      time.Time // when the last batch began
	checkpointAt time.Time // when the last checkpoint was taken

	failingSince     time.Time     // when the current series of failures began
	retryAt          time.Time     // no batch begins before this time
	pause            time.Duration // length of the latest pause, which the next failure doubles
	offeredAt        time.Time     // when another worker could first write during these failures; zero if none could
	failedAfterOffer bool          // an attempt that began after offeredAt has failed
	yields           int           // number of yields since this worker could last write
}

// Add makes writes due.
func (b *Box) Add(w Writes) { b.due |= w }

// Drop withdraws writes, such as those of a state that was given up. Log is withdrawn only from the due writes, because it also
// marks that a batch is in flight, or that the folder fails.
func (b *Box) Drop(w Writes) {
	b.due &^= w
	b.inFlight &^= w &^ Log
	b.failed &^= w &^ Log
}

// Stepped records a training step. It makes the step log due, and also a checkpoint if the last one is at least interval old.
// An interval of 0 never makes a checkpoint due.
func (b *Box) Stepped(now time.Time, interval time.Duration) {
	b.due |= Log
	if b.checkpointAt.IsZero() {
		b.checkpointAt = now // The first interval begins with the first step.
	}
	if interval > 0 && now.Sub(b.checkpointAt) >= interval {
		b.due |= Checkpoint
	}
}

// Follow is for the ranks other than 0. It replaces this worker's due writes by the unstored writes of rank 0, so that it can make up
// for them if it becomes rank 0. Both workers must have the same training state.
func (b *Box) Follow(now time.Time, unstored Writes) {
	b.due = unstored &^ Result // only rank 0 has a result
	b.failed = 0
	if unstored.Has(Checkpoint) {
		b.checkpointAt = now
	}
}

// Due returns the writes that wait for a batch.
func (b *Box) Due() Writes { return b.due }

// Unstored returns the writes that are due or in flight.
func (b *Box) Unstored() Writes { return b.due | b.inFlight }

// Pauses reports whether a failure was too recent for another attempt.
func (b *Box) Pauses(now time.Time) bool { return now.Before(b.retryAt) }

// Hurry ends the pause after a failure, for a worker that has no steps left to take.
func (b *Box) Hurry() {
	b.retryAt = time.Time{}
	b.pause = 0
}

// Check makes a batch of the step log due at once, to find out whether the output folder works.
func (b *Box) Check() {
	if b.inFlight == 0 {
		b.due |= Log
		b.batchAt = time.Time{} // Next then does not wait for logEvery.
	}
}

// Reopen makes the writes in flight due again, for a new batch that replaces the one in flight.
func (b *Box) Reopen() {
	b.due |= b.inFlight
	b.inFlight = 0
}

// Next returns the batch that may begin now, or none. compared says whether the workers have compared the current state.
func (b *Box) Next(now time.Time, compared bool) Writes {
	batch := b.due
	if !compared {
		batch &^= Checkpoint
	}
	switch {
	// A batch is in flight, or the pause after a failure is not over.
	case b.inFlight != 0 || b.Pauses(now):
		return 0
	case b.failed.Has(Log): // the cheapest write finds out whether the folder is back
		return Log
	// Anything but the step log goes out at once, and takes the log with it.
	case batch.Urgent():
		return batch | Log
	// Only the step log could go. It waits for a checkpoint that is due but not yet compared, and otherwise for logEvery.
	case b.due.Urgent() || now.Sub(b.batchAt) < logEvery:
		return 0
	}
	return batch
}

// Begin puts a batch in flight.
func (b *Box) Begin(now time.Time, batch Writes) {
	b.due &^= batch
	b.inFlight = batch
	b.batchAt = now
	if batch.Has(Checkpoint) {
		b.checkpointAt = now
	}
}

// Stored ends the batch in flight, which has succeeded. The series of failures is over once all writes that had failed are stored.
func (b *Box) Stored() {
	b.failed &^= b.inFlight
	b.inFlight = 0
	if b.failed == 0 {
		b.pause = 0
		b.yields = 0
	}
}

// Deferred ends the batch in flight without a fault: the output folder has a later checkpoint than this worker's state. The
// batch is due again after a pause.
func (b *Box) Deferred(now time.Time) {
	b.due |= b.inFlight
	b.inFlight = 0
	b.failed = 0
	b.backOff(now)
}

// Failed ends the batch in flight, which is due again after the returned pause.
func (b *Box) Failed(now time.Time) time.Duration {
	b.recordFailure(b.batchAt, now)
	b.failed |= b.inFlight
	b.due |= b.inFlight
	b.inFlight = 0
	return b.pause
}

// Faulted records a failure that does not end a batch, such as a disk that hangs, and returns the pause. Any batch stays in flight.
func (b *Box) Faulted(now time.Time) time.Duration {
	b.recordFailure(now, now)
	return b.pause
}

// recordFailure records that an attempt which started at began has failed, and starts the next pause.
func (b *Box) recordFailure(began, now time.Time) {
	// A new series of failures begins, for which earlier offers do not count.
	if b.failed == 0 {
		b.failingSince = now
		b.offeredAt = time.Time{}
	}
	b.failed |= Log
	b.failedAfterOffer = !b.offeredAt.IsZero() && !began.Before(b.offeredAt)
	b.backOff(now)
}

// backOff starts a pause that is twice as long as the last one, within firstPause and longestPause.
func (b *Box) backOff(now time.Time) {
	b.pause = min(max(2*b.pause, firstPause), longestPause)
	b.retryAt = now.Add(b.pause)
}

// Failing reports whether a write has failed, and has not been stored since.
func (b *Box) Failing() bool { return b.failed != 0 }

// SeeksWriter reports whether writes have failed for so long that this worker should look for another writer. The limit is
// patience, doubled for every earlier yield.
func (b *Box) SeeksWriter(now time.Time, patience time.Duration) bool {
	return b.Failing() && now.Sub(b.failingSince) >= patience<<min(b.yields, mostDoublings)
}

// Offer says that another worker can write, and reports whether to yield to it. The first offer only ends the pause, because an
// outage of the whole store may just be over.
func (b *Box) Offer(now time.Time) (yield bool) {
	if b.offeredAt.IsZero() {
		b.offeredAt = now
		b.retryAt = now
	}
	if !b.failedAfterOffer {
		return false
	}
	b.failedAfterOffer = false
	b.yields++
	return true
}
