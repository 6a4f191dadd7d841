package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

// output writes the output folder for a worker: the step log, the best model, checkpoints and the result. All writes are made in the
// background, so no step waits for one, except in clearWayForCheckpoint and launchCheckpoint. A full disk, or one that is gone, does
// not end a run either: rank 0 reports it and tries again. At a boundary, rank 0 calls deliver, and any other rank calls follow.
//
// The outbox decides which writes are due, and when a failed attempt is repeated. It does no I/O: state.cfg.folder, a rundir.Writer,
// does that. Writes that begin together are a batch, and a flight (flight.go) is a batch that is being written. A flight is staged
// once this machine's disk has done its part, and done once it is stored or has failed. A fault is a failure to write that is reported
// and retried.
type output struct {
	state  *state       // the training state that is written, with the worker's configuration
	box    outbox.Box   // the outbox
	notes  *notes       // messages to the coordinators
	viewer outputViewer // the trainer

	flight     *flight   // nil unless a batch is being written, or its outcome has not been taken
	copyBuffer []float32 // buffer for the copy of a checkpoint that is being written; reused
	fault      string    // why the folder cannot be written; empty if it can
	laterStep  run.Step  // step of a stored checkpoint that is later than the state; 0 if none was seen

	events       []byte // TensorBoard events that the folder has not taken yet
	mustMergeLog bool   // the run stops or fails, so the segments in which the step log was stored must be merged into it
	owesLog      bool   // as far as it knows, this worker wrote last, and so must complete the step log
}

// outputViewer is what output needs of the trainer.
type outputViewer interface {
	// faultChanged reports that the folder has become unwritable, or writable again.
	faultChanged()
	// beginWriting shows the progress of a wait for the folder. add counts units of the total as done.
	beginWriting(what string, total int) (add func(n int))
	// result returns the run's result, as far as this worker has come.
	result() *scoring.Result
}

// addEvents keeps TensorBoard events for appendLiveFiles. It drops them if too many are waiting already.
func (o *output) addEvents(events []byte) {
	if len(o.events) < rundir.MaxEvents {
		o.events = append(o.events, events...)
	}
}

// deliver takes the outcome of the last batch, and begins the writes that are due. statesCompared says whether the workers have
// compared their states, as they must before a checkpoint. deliver returns an error only if this worker cannot access its own state,
// or cannot deliver the best model. Any other failure is reported as a fault, and retried.
func (o *output) deliver(statesCompared bool) error {
	o.owesLog = true
	if statesCompared && o.box.Due().Has(outbox.Checkpoint) {
		o.clearWayForCheckpoint()
	}
	if err := o.takeOutcome(); err != nil {
		return err
	}
	if o.box.Pauses(time.Now()) { // After a failure, the outbox pauses before the next attempt.
		return nil
	}
	// The disk hangs if it has accepted no data for as long as a worker may make no progress. The flight, if any, goes on, and Faulted
	// only starts a pause.
	if o.flight.hangs(o.state.cfg.patience.hangs) {
		pause := o.box.Faulted(time.Now())
		o.reportFault(errors.New("the disk does not answer"), pause)
		return nil
	}
	// Appends to the step log have failed. A batch is made due at once, to find out why.
	if o.state.cfg.folder.AppendFails() {
		o.box.Check()
	}
	writes := o.box.Next(time.Now(), statesCompared) // the writes that may begin now, which count as in flight from here on; 0 if there are none
	// noteHashes waits for the hashes of the images, and enters them in the split. A checkpoint must wait for them anyway.
	if writes.Has(outbox.Checkpoint) {
		o.state.noteHashes()
	}
	if err := o.appendLiveFiles(); err != nil || writes == 0 {
		return err
	}
	return o.launch(writes) // This sets o.flight (flight.go).
}

// clearWayForCheckpoint lets a due checkpoint begin although a batch is in flight, because a folder on a disk gets every checkpoint
// that the recipe asks for. The checkpoint queues behind other writes, and waits only for the previous checkpoint, whose buffer it
// needs. With an object store nothing is done: that gets the checkpoint of a later step instead, so that training outlasts an outage.
func (o *output) clearWayForCheckpoint() {
	s, f := o.state, o.flight
	inFlight := f != nil && !isClosed(f.done)
	inObjectStore := s.cfg.Kept != nil
	if !inFlight || inObjectStore {
		return
	}
	switch {
	// A checkpoint is in flight, and the due one follows an evaluation or is asked for by the recipe, so training waits for the disk.
	case f.hasCheckpoint && (s.evaluated || s.times.saves(s.step)):
		o.awaitStaged()
	// Only other writes are in flight, and the folder works.
	case !f.hasCheckpoint && !o.box.Failing():
		// The writes in flight become due again, and go into a new batch together with the checkpoint.
		o.box.Reopen()
	}
}

// appendLiveFiles hands the folder the files that users follow during a run: the step log, the TensorBoard events and, once, the
// split. The folder writes them in the background.
func (o *output) appendLiveFiles() (err error) {
	s := o.state
	additions := rundir.Additions{Progress: s.reached(), Events: o.events} // Progress says how far the run has come.
	if plan := s.training.Plan; plan != nil && !plan.Stored {              // This plan is the data split, not a coordinator's plan.
		additions.Split, err = split.Encode(plan)
		plan.Stored = err == nil
	}
	s.cfg.folder.Append(additions)
	o.events = o.events[:0]
	return err
}

// takeOutcome ends the batch in flight, if that is done. It tells the state and the outbox what has been stored, and reports a fault
// or the recovery from one. Its only error is rundir.ErrBestLost.
func (o *output) takeOutcome() error {
	f := o.flight
	if f == nil || !isClosed(f.done) {
		return nil
	}
	o.flight = nil
	o.state.noteStored(f) // Even a failed batch may have stored some of its writes.
	if n := o.state.cfg.folder.DamagedLines(); n > 0 {
		o.state.log.Warn("lines of the step log are damaged: their records are lost, and nothing else", "lines", n, "log", rundir.JournalFile(o.state.cfg.Out))
	}
	switch {
	// The best model is lost, which ends the run. Any other failure is a fault, and the batch is retried.
	case errors.Is(f.err, rundir.ErrBestLost):
		o.box.Failed(time.Now())
		return f.err
	case f.err != nil:
		pause := o.box.Failed(time.Now())
		o.reportFault(f.err, pause)
		return nil
	// The folder has a later checkpoint, so the rest of the batch was skipped. It is due again after a pause.
	case f.receipt.Ahead > 0:
		o.box.Deferred(time.Now())
	default:
		o.box.Stored()
	}
	o.laterStep = run.Step(f.receipt.Ahead) // Ahead is the step of that later checkpoint, or 0.
	if o.fault != "" && !o.box.Failing() {
		o.state.log.Info("the output folder can be written again, and everything kept in memory has been written", "folder", o.address(), "step", o.state.step)
		o.setFault("")
	}
	return nil
}

// follow makes a rank other than 0 track the writes that rank 0 has yet to store, so that it can make them if it becomes rank 0. It
// clears the fault, since only rank 0 reports faults.
func (o *output) follow(unstored outbox.Writes) {
	_ = o.takeOutcome() // A batch may be left from when this worker was rank 0. Its error is dropped, as the successor owes those writes.
	o.box.Follow(time.Now(), unstored)
	o.owesLog = false
	o.setFault("")
}

// isBehind reports whether the output folder has a checkpoint of a later step.
func (o *output) isBehind() bool { return o.laterStep > o.state.step }

// takeLaterStep returns the step of a later checkpoint that was seen, or 0, and forgets it.
func (o *output) takeLaterStep() run.Step {
	step := o.laterStep
	o.laterStep = 0
	return step
}

// awaitFlightOrPause waits for the batch in flight, at most for the time limit. Without such a batch, it waits for the whole limit.
func (o *output) awaitFlightOrPause(ctx context.Context, limit time.Duration) {
	var done <-chan struct{}
	if o.flight != nil {
		done = o.flight.done
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// close ends the output of this worker. It abandons an upload to an object store, but lets a write to a disk finish.
func (o *output) close() {
	o.awaitStaged()
	// A batch is staged once this machine's disk has done its part. If it is not by now, the disk hangs, and is not waited for.
	if f := o.flight; f != nil && isClosed(f.staged) {
		o.state.cfg.folder.Close() // This cancels the upload, so the flight is done soon.
		<-f.done
	}
	// An upload may have truncated the step log in an object store. If an error or Close has prevented the repair, it is made now,
	// within handInTime.
	if err := o.state.cfg.folder.RepairLog(handInTime); err != nil {
		o.state.log.Warn("the last upload of the step log could not be checked", "error", err)
	}
}

// address is the path or the URL of the output folder.
func (o *output) address() string { return o.state.cfg.folder.Address(o.state.cfg.Out) }

// reportFault logs why the output folder cannot be written, and records that as the fault. pause is the time until the next attempt.
func (o *output) reportFault(err error, pause time.Duration) {
	o.state.log.Error("the output folder cannot be written: free space there or mount it again; training continues, and the output is kept in memory until then",
		"folder", o.address(), "step", o.state.step, "next try in", pause, "error", err)
	o.setFault(fmt.Sprintf("the output folder %s cannot be written: %v", o.address(), err))
}

// setFault records why the folder cannot be written, or "" if it can, and tells the viewer of a change.
func (o *output) setFault(fault string) {
	if o.fault != fault {
		o.fault = fault
		o.viewer.faultChanged()
	}
}

// isClosed reports, without blocking, whether a channel that only signals by closing has been closed.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
