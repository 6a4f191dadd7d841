package worker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// In this file, o.state is the worker's training state, and o.viewer the trainer, which shows progress and builds the result. The state's
// step counts the steps, and its steps is the step.Trainer that has the weights. Its best says which evaluation is the best so far, and its
// bestNetwork is that model's snapshot, if it is in memory. outbox.Writes is a set of flags that say what is due.

// flight is a batch of writes (rundir.Batch) on its way to the output folder. It outlives its generation, and training goes on meanwhile.
type flight struct {
	step run.Step // the step of the state that is stored
	// best is the best model that the batch stores, or nil.
	best          *snapshot
	hasCheckpoint bool         // the batch includes a checkpoint
	sizeMiB       int          // MiB of the checkpoint
	writtenMiB    atomic.Int64 // MiB of the checkpoint written so far
	// lastWriteTime is when the disk last accepted data.
	lastWriteTime atomic.Pointer[time.Time]

	staged chan struct{} // is closed once this machine's disk has done its part; an upload to an object store may go on
	done   chan struct{} // is closed once the batch has been stored, or has failed

	// receipt and err are the outcome, and may be read once done is closed.
	receipt rundir.Receipt
	err     error
}

// hangs reports whether the disk has accepted no data for the time limit. The flight may be nil.
func (f *flight) hangs(limit time.Duration) bool {
	return f != nil && !isClosed(f.staged) && time.Since(*f.lastWriteTime.Load()) >= limit
}

// launch begins to store some writes in the background. The type output (output.go) calls it with the writes that its outbox has made
// due. The batch b is what the folder gets, and the flight f is how this worker follows it.
func (o *output) launch(writes outbox.Writes) error {
	s := o.state
	// Progress has the step and the lines of the step log, and Keep is the number of checkpoints to keep. Delivers demands that the
	// best model is loadable afterwards, and WholeLog that the log is one file.
	b := rundir.Batch{Progress: s.reached(), BestAt: -1, Keep: s.cfg.Recipe.Train.Keep, Delivers: writes.Has(outbox.Delivery), WholeLog: o.mustMergeLog}
	f := &flight{step: s.step, hasCheckpoint: writes.Has(outbox.Checkpoint), staged: make(chan struct{}), done: make(chan struct{})}
	// s.best.Best is -1 until an evaluation has selected a model. BestAt is that model's step, and -1 in a batch without one.
	if s.best.Best >= 0 {
		b.BestAt = int64(s.best.BestAt)
		b.DefersBest = s.defersBest() // The newest checkpoint stands in for the best model until the run ends.
	}
	if writes.Has(outbox.Scores) {
		b.Files = s.files // the small files of the evaluations
	}
	// The best model goes with any batch that has more than the step log, until this worker has stored it.
	hasMoreThanLog := writes.Urgent()
	if best := s.bestNetwork; hasMoreThanLog && s.holdsBest(s.best.BestAt) && !best.stored {
		if best.record == nil { // The record lists the images that the model has seen.
			best.record = s.recordAt(best.manifest.Step)
		}
		f.best = best
		b.Best = new(best.contents())
	}
	if writes.Has(outbox.Result) {
		b.Result = o.viewer.result()
	}
	// Step 0 gets no checkpoint. Any other is taken with the moving averages in place of the weights, if the run keeps them.
	if !writes.Has(outbox.Checkpoint) || s.step == 0 {
		o.storeInBackground(f, writes, b, nil)
		return nil
	}
	return s.steps.Averaged(s.step, func() error { return o.launchCheckpoint(f, writes, b) })
}

// launchCheckpoint adds a copy of the state to a batch, and launches the batch. If the state is too large to copy, training waits for
// the disk instead.
func (o *output) launchCheckpoint(f *flight, writes outbox.Writes, b rundir.Batch) error {
	s := o.state
	views, err := s.steps.State()
	if err != nil {
		return err
	}
	contents, err := s.checkpointOf(views) // Its tensors are still views of the live state.
	if err != nil {
		return err
	}
	// Only the sampled proxies of Partial FC and their moments can make the state too large to copy.
	var sampledBytes int64
	for _, tensor := range sampledTensors(views) {
		sampledBytes += 4 * int64(len(tensor))
	}
	valueCount := floatCountOf(contents) // the number of float32 values in the checkpoint
	copiesState := outbox.CopiesState(sampledBytes)
	if copiesState {
		if valueCount > len(o.copyBuffer) {
			o.copyBuffer = bulk.Make[float32](valueCount)
		}
		copyIntoBuffer(contents, o.copyBuffer, s.cfg.Threads) // The checkpoint's tensors now point into the buffer.
	}
	f.sizeMiB = 4 * valueCount >> 20
	// The writer of the checkpoint reports its progress to this callback, in MiB.
	contents.Manifest.Progress = phase.Mebibytes(func(n int) {
		f.writtenMiB.Add(int64(n))
		f.lastWriteTime.Store(new(time.Now()))
	})
	b.Checkpoint = contents
	// The parameter hash covers the network's parameters, which are the first tensors of the model's file, and the proxies.
	parameterTensors := len(s.training.Whole(views).Network.Params)
	o.storeInBackground(f, writes, b, hashedTensors(contents.Files[rundir.ModelFile], parameterTensors))
	if !copiesState {
		// awaitStaged shows the progress, but gives up on a disk that hangs. The batch still refers to the live state, so training must
		// go on waiting. The watchdog deals with that hang.
		o.awaitStaged()
		<-f.staged
	}
	return nil
}

// storeInBackground stores a batch in the background, and tells the coordinators of its checkpoint. hashed are the
// tensors of the parameter hash, which identifies that checkpoint. They are nil for a batch without one.
func (o *output) storeInBackground(f *flight, writes outbox.Writes, b rundir.Batch, hashed []checkpoint.Tensor) {
	cfg, previous := o.state.cfg, o.flight
	o.box.Begin(time.Now(), writes) // The outbox learns that these writes are in flight.
	o.flight = f
	f.lastWriteTime.Store(new(time.Now()))
	parameterHash := sha256.New()
	var hashing sync.WaitGroup
	hashing.Go(func() {
		for _, t := range hashed {
			parameterHash.Write(dtype.Bytes(t.Data))
		}
	})
	// Once staged is closed, the tensors may be overwritten, so their hash must be complete by then.
	b.Staged = sync.OnceFunc(func() {
		hashing.Wait()
		close(f.staged)
	})
	go func() {
		defer b.Staged() // Store calls it only before an upload, and not for a folder on a disk.
		defer close(f.done)
		if previous != nil { // A batch that is launched while another is in flight waits for that (clearWayForCheckpoint).
			<-previous.done
		}
		f.receipt, f.err = cfg.folder.Store(b)
		hashing.Wait()
		if f.receipt.Warning != nil {
			cfg.Logger.Warn("the output folder is incomplete", "error", f.receipt.Warning)
		}
		if f.receipt.Checkpoint != "" {
			saved := api.Checkpoint{Step: b.Step, Path: f.receipt.Checkpoint, Hash: hex.EncodeToString(parameterHash.Sum(nil))}
			// notes sends messages to the coordinators asynchronously.
			o.notes.add("checkpoint", func(ctx context.Context) error { return cfg.Coordinator.Commit(ctx, cfg.Run, saved) })
		}
	}()
}

// awaitStaged waits for this machine's disk unless that hangs, and shows the progress of a checkpoint.
func (o *output) awaitStaged() {
	// timeouts.hangs is the longest time without progress, and timeouts.every() the interval between the watchdog's checks.
	f, timeouts := o.flight, o.state.cfg.patience
	// No phase of writing is begun for a disk that hangs already, because the end of that phase would count as progress.
	if f == nil || isClosed(f.staged) || f.hangs(timeouts.hangs) {
		return
	}
	addProgress := o.viewer.beginWriting("MiB of the checkpoint written", f.sizeMiB)
	defer addProgress(f.sizeMiB) // Reaching the total ends the phase, however the wait ends.
	ticker := time.NewTicker(min(100*time.Millisecond, timeouts.watchdogInterval()))
	defer ticker.Stop()
	for shownMiB := int64(0); !f.hangs(timeouts.hangs); {
		select {
		case <-f.staged:
			return
		case <-ticker.C:
		}
		if written := f.writtenMiB.Load(); written > shownMiB {
			addProgress(int(written - shownMiB))
			shownMiB = written
		}
	}
}
