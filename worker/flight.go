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

// flight is a batch of writes (rundir.Batch) on its way to the output folder. It outlives its generation, and training goes on meanwhile.
type flight struct {
	step run.Step
	// best is the best model that the batch stores, or nil.
	best          *snapshot
	hasCheckpoint bool         // the batch includes a checkpoint
	sizeMiB       int          // MiB of the checkpoint
	writtenMiB    atomic.Int64 // MiB of the checkpoint written so far
	// lastWriteTime is when the disk last accepted data.
	lastWriteTime atomic.Pointer[time.Time]

	staged chan struct{} // is closed once this machine's disk has done its part; an upload to an object store may go on until done is closed
	done   chan struct{}

	receipt rundir.Receipt
	err     error
}

// hangs reports whether the disk has accepted no data for the time limit. The flight may be nil.
func (f *flight) hangs(limit time.Duration) bool {
	return f != nil && !isClosed(f.staged) && time.Since(*f.lastWriteTime.Load()) >= limit
}

// launch begins to store some writes in the background.
func (o *output) launch(writes outbox.Writes) error {
	s := o.state
	b := rundir.Batch{Progress: s.reached(), BestAt: -1, Keep: s.cfg.Recipe.Train.Keep, Delivers: writes.Has(outbox.Delivery), WholeLog: o.wholeLog}
	f := &flight{step: s.step, hasCheckpoint: writes.Has(outbox.Checkpoint), staged: make(chan struct{}), done: make(chan struct{})}
	// Best is -1 until an evaluation has selected a model.
	if s.best.Best >= 0 {
		b.BestAt = int64(s.best.BestAt)
		b.DefersBest = s.defersBest()
	}
	if writes.Has(outbox.Scores) {
		b.Files = s.files
	}
	// The best model goes with any batch that has more than the step log, until this worker has stored it.
	if best := s.bestNetwork; writes.Urgent() && s.holdsBest(s.best.BestAt) && !best.stored {
		if best.record == nil {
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

// launchCheckpoint adds a copy of the state to a batch. If the state is too large to copy, training waits for the disk instead.
func (o *output) launchCheckpoint(f *flight, writes outbox.Writes, b rundir.Batch) error {
	s := o.state
	views, err := s.steps.State()
	if err != nil {
		return err
	}
	c, err := s.checkpointOf(views)
	if err != nil {
		return err
	}
	// Only the sampled proxies of Partial FC and their moments can make the state too large to copy.
	var sampledBytes int64
	for _, tensor := range sampledTensors(views) {
		sampledBytes += 4 * int64(len(tensor))
	}
	values := valuesOf(c)
	copiesState := outbox.CopiesState(sampledBytes)
	if copiesState {
		if values > len(o.copyBuffer) {
			o.copyBuffer = bulk.Make[float32](values)
		}
		copyTo(c, o.copyBuffer, s.cfg.Threads)
	}
	f.sizeMiB = 4 * values >> 20
	c.Manifest.Progress = phase.Mebibytes(func(n int) {
		f.writtenMiB.Add(int64(n))
		f.lastWriteTime.Store(new(time.Now()))
	})
	b.Checkpoint = c
	o.storeInBackground(f, writes, b, hashedOf(c.Files[rundir.ModelFile], len(s.training.Whole(views).Network.Params)))
	if !copiesState {
		o.awaitStaged()
		<-f.staged // the watchdog deals with a disk that hangs
	}
	return nil
}

// storeInBackground stores a batch in the background, and tells the coordinators of its checkpoint. hashed are the tensors of the parameter hash.
func (o *output) storeInBackground(f *flight, writes outbox.Writes, b rundir.Batch, hashed []checkpoint.Tensor) {
	cfg, previous := o.state.cfg, o.flight
	o.box.Begin(time.Now(), writes)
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
		defer b.Staged()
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
			o.notes.add("checkpoint", func(ctx context.Context) error { return cfg.Coordinator.Commit(ctx, cfg.Run, saved) })
		}
	}()
}

// awaitStaged waits for this machine's disk unless that hangs, and shows the progress of a checkpoint.
func (o *output) awaitStaged() {
	f, limit := o.flight, o.state.cfg.patience
	if f == nil || isClosed(f.staged) || f.hangs(limit.hangs) { // the end of a phase would count as progress
		return
	}
	addProgress := o.viewer.beginWriting("MiB of the checkpoint written", f.sizeMiB)
	defer addProgress(f.sizeMiB)
	ticker := time.NewTicker(min(100*time.Millisecond, limit.every()))
	defer ticker.Stop()
	for shownMiB := int64(0); !f.hangs(limit.hangs); {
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
