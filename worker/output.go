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

// output carries out the writes that its outbox makes due. All are made in the background, so no step waits for one, except in
// clearWayForCheckpoint and launchCheckpoint. A full disk, or one that is gone, does not end a run either: rank 0 reports it and tries again.
//
// The outbox decides which writes are due, and when a failed attempt is repeated. Writes that begin together are a batch, and a flight
// (flight.go) is a batch that is being written. A fault is a failure to write that is reported and retried.
type output struct {
	state  *state
	box    outbox.Box
	notes  *notes // messages to the coordinators
	viewer outputViewer

	flight     *flight   // nil unless a batch is being written, or its outcome has not been taken
	copyBuffer []float32 // buffer for the copy of a checkpoint that is being written; reused
	fault      string    // why the folder cannot be written; empty if it can
	laterStep  run.Step  // step of a stored checkpoint that is later than the state; 0 if none was seen

	events   []byte // TensorBoard events that the folder has not taken yet
	wholeLog bool   // the run stops or fails, so the segments in which the step log was stored must be merged into it
	owesLog  bool   // as far as it knows, this worker wrote last, and so must complete the step log
}

// outputViewer is what output needs of the trainer.
type outputViewer interface {
	faultChanged()
	beginWriting(what string, total int) (add func(n int))
	result() *scoring.Result
}

// addEvents keeps TensorBoard events for the next append. It drops them if too many are waiting already.
func (o *output) addEvents(events []byte) {
	if len(o.events) < rundir.MaxEvents {
		o.events = append(o.events, events...)
	}
}

// deliver begins the writes that are due. compared says whether the workers have compared their states, as they must before a
// checkpoint. deliver returns an error only if this worker cannot access its own state, or cannot deliver the best model. Any other
// failure is reported as a fault, and retried.
func (o *output) deliver(compared bool) error {
	o.owesLog = true
	if compared && o.box.Due().Has(outbox.Checkpoint) {
		o.clearWayForCheckpoint()
	}
	if err := o.collect(); err != nil {
		return err
	}
	if o.box.Pauses(time.Now()) { // After a failure, the outbox pauses before the next attempt.
		return nil
	}
	if o.flight.hangs(o.state.cfg.patience.hangs) {
		pause := o.box.Faulted(time.Now())
		o.reportFault(errors.New("the disk does not answer"), pause)
		return nil
	}
	// Appends to the step log have failed. A batch is made due at once, to find out why.
	if o.state.cfg.folder.AppendFails() {
		o.box.Check()
	}
	writes := o.box.Next(time.Now(), compared) // the writes that may begin now; 0 if there are none
	if writes.Has(outbox.Checkpoint) {         // a checkpoint waits for the image hashes anyway
		o.state.noteHashes()
	}
	if err := o.append(); err != nil || writes == 0 {
		return err
	}
	return o.launch(writes)
}

// clearWayForCheckpoint lets a due checkpoint begin now, because a folder on a disk gets every checkpoint that the recipe asks for. The checkpoint
// queues behind other writes, and waits only for the previous checkpoint, whose buffer it needs. An object store gets the checkpoint
// of a later step instead, so that training outlasts an outage.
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
	case !f.hasCheckpoint && !o.box.Failing():
		// The writes in flight become due again, and go into a new batch together with the checkpoint.
		o.box.Reopen()
	}
}

// append hands the folder the files that users follow during a run: the step log, the TensorBoard events and the split.
func (o *output) append() (err error) {
	s := o.state
	a := rundir.Additions{Progress: s.reached(), Events: o.events}
	if plan := s.training.Plan; plan != nil && !plan.Stored {
		a.Split, err = split.Encode(plan)
		plan.Stored = err == nil
	}
	s.cfg.folder.Append(a)
	o.events = o.events[:0]
	return err
}

// collect takes the outcome of the batch in flight, if that has ended.
func (o *output) collect() error {
	f := o.flight
	if f == nil || !isClosed(f.done) {
		return nil
	}
	o.flight = nil
	o.state.noteStored(f)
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
	o.laterStep = run.Step(f.receipt.Ahead)
	if o.fault != "" && !o.box.Failing() {
		o.state.log.Info("the output folder can be written again, and everything kept in memory has been written", "folder", o.address(), "step", o.state.step)
		o.setFault("")
	}
	return nil
}

// follow makes a rank other than 0 track the writes that rank 0 has yet to store. Only rank 0 reports faults.
func (o *output) follow(unstored outbox.Writes) {
	_ = o.collect() // a batch from when this worker was rank 0; its successor now owes those writes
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

// rest waits for the batch in flight, at most for the time limit. Without such a batch, it waits for the whole limit.
func (o *output) rest(ctx context.Context, limit time.Duration) {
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

// close abandons an upload, but lets a write to a disk finish.
func (o *output) close() {
	o.awaitStaged()
	// A batch is staged once this machine's disk has done its part. If it is not by now, the disk hangs, and is not waited for.
	if f := o.flight; f != nil && isClosed(f.staged) {
		o.state.cfg.folder.Close()
		<-f.done
	}
	if err := o.state.cfg.folder.RepairLog(handInTime); err != nil {
		o.state.log.Warn("the last upload of the step log could not be checked", "error", err)
	}
}

// address is the path or the URL of the output folder.
func (o *output) address() string { return o.state.cfg.folder.Address(o.state.cfg.Out) }

// reportFault tells everybody who may look that the output folder cannot be written, and why.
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

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
