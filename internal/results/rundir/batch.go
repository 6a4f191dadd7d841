package rundir

import (
	"errors"
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// A batch is here a set of writes, not of images. Any worker may store one at any time, also a former rank 0, and may be lost after
// any write. Four rules make that safe:
//
//   - Each write follows those that it relies on: the step log, the small files, the best model, the checkpoint, the result.
//   - Nothing is replaced by something of an earlier step. A writer that is behind the newest checkpoint only adds missing log lines.
//   - A checkpoint or best model is deleted only after a later checkpoint, which does not need it, is stored.
//   - A result is deleted before anything of a later step is stored.

// Contents has the manifest and the tensor files of a checkpoint.
type Contents struct {
	Manifest checkpoint.Manifest
	Files    map[string][]checkpoint.Tensor
}

// Batch is a set of writes: what a worker stores of its state at one time. All fields but Progress are optional.
type Batch struct {
	Progress                   // the state's Step, its log Lines, and whether it is Final, which means that no step follows
	Files      []File          // small files, each with its name and text
	BestAt     int64           // the step of the state's best model; negative if there is none
	DefersBest bool            // the run stores no best model before its end, so other commands must take its newest checkpoint
	Best       *Contents       // the best model, of the step BestAt; nil if this batch does not write it
	Checkpoint *Contents       // the checkpoint of Step; nil if this batch does not write one
	Keep       int             // number of checkpoints to keep
	Delivers   bool            // the best model must be loadable, or the error is ErrBestLost
	WholeLog   bool            // the step log must become one file, without segments beside it
	Result     *scoring.Result // the result of a finished run

	// Staged, if not nil, is called before the first request to an object store. The tensors of Best and Checkpoint have been
	// written to the local folder by then, and are no longer needed. It is not called if the output is on a disk.
	Staged func()
}

// supersedes reports whether the best model of a step is obsolete once the batch's checkpoint is stored.
func (b *Batch) supersedes(step int64) bool {
	// A run that defers its best model has an earlier one only if it had finished and was then extended.
	if b.DefersBest {
		return step < int64(b.Step)
	}
	return step < b.BestAt
}

// Receipt says which parts of a batch were stored, also after an error.
type Receipt struct {
	Logged     bool   // the lines of the step log are durable
	Best       bool   // the best model is stored, or the batch has none
	Checkpoint string // the checkpoint's address, if it is stored
	Ahead      int64  // the step of a later stored checkpoint, because of which the rest was skipped; 0 if none
	Warning    error  // failures that do not stop the run
}

// Store writes a batch, and any additions that are not written yet. Additions are what a Writer appends in the background: log lines,
// TensorBoard's events and the split. One goroutine at a time may call Store.
//
// In this file, w.remote is the object store that has the output, and is nil if the output is on a disk. Its methods noteIdle,
// uploadLocalFiles and dropBest then do nothing. To save is to write to the local folder, and to store is to put into the output, which
// on a disk is the same. reachDisk does nothing, except in simulations of disk faults.
func (w *Writer) Store(b Batch) (r Receipt, err error) {
	// The order follows the first rule above. stageModels stores nothing, and comes first to give the tensors back early.
	stages := []func(*Batch, *Receipt) error{w.stageModels, w.storeLog, w.checkForLaterCheckpoint, w.storeSmallFiles, w.storeModels, w.compactLog, w.deliver}
	for _, stage := range stages {
		err = w.reachDisk()
		if err == nil {
			err = stage(&b, &r)
		}
		// No upload is under way between two stages. noteIdle records that, so that the Writer no longer reports a transfer in progress.
		w.remote.noteIdle()
		if err != nil || r.Ahead > 0 {
			break
		}
	}
	return r, err
}

// storeLog makes the log lines of a batch durable, so that they survive the loss of this host.
func (w *Writer) storeLog(b *Batch, r *Receipt) error {
	// withLog holds the lock of the step log. writeAdditions merges the batch's lines into the log, and writes the other additions.
	return w.withLog(func() error {
		if err := w.writeAdditions(b.Progress, r); err != nil {
			return err
		}
		if err := w.log.file.sync(); err != nil {
			return fmt.Errorf("step log: %w", err)
		}
		r.Logged = true
		return nil
	})
}

// compactLog merges the step log's segments into it, if that is due. It runs after the checkpoint, which a long upload must
// not delay.
func (w *Writer) compactLog(b *Batch, r *Receipt) error {
	required := b.WholeLog || b.Final
	err := w.withLog(func() error {
		if required || w.log.file.needsCompaction() {
			return w.log.writeWhole(b.Progress)
		}
		return nil
	})
	// mayHaveTruncatedLog says that an upload of the whole log may have overwritten a longer one. checkForLaterCheckpoint repairs that.
	if err == nil && w.remote != nil && w.remote.mayHaveTruncatedLog.Load() {
		err = w.checkForLaterCheckpoint(b, r)
	}
	if !required { // no line is lost, and later checkpoints must not wait for the compaction
		r.Warning = errors.Join(r.Warning, err)
		return nil
	}
	return err
}

// checkForLaterCheckpoint sets r.Ahead if the output has a later checkpoint than the batch. In an object store it then repairs the step
// log: if this writer may have overwritten the lines of that checkpoint, it restores them from the checkpoint's manifest.
func (w *Writer) checkForLaterCheckpoint(b *Batch, r *Receipt) (err error) {
	r.Ahead, err = w.ahead(b.Step)
	if err != nil || w.remote == nil {
		return err
	}
	return w.repairLog(r.Ahead)
}

// storeSmallFiles stores b.Files. Unless the batch is final, a stored file that describes a later step is kept.
func (w *Writer) storeSmallFiles(b *Batch, r *Receipt) error {
	for _, f := range b.Files {
		err := w.writeFile(f, b.Progress)
		// On a disk, the failure to write a file that the run can do without is only a warning.
		if w.remote == nil && f.isDispensable() {
			r.Warning = errors.Join(r.Warning, err)
		} else if err != nil {
			return err
		}
	}
	// The split and TensorBoard's events have so far been written only to the local folder.
	return w.remote.uploadLocalFiles()
}

// stageModels writes the best model and the checkpoint to this worker's own folder, if they are to be uploaded.
func (w *Writer) stageModels(b *Batch, _ *Receipt) error {
	if w.remote == nil {
		return nil
	}
	if b.Staged != nil {
		defer b.Staged()
	}
	if err := w.saveBest(b.Best); err != nil {
		return err
	}
	if b.Checkpoint == nil {
		return nil
	}
	// The staging folder keeps only one checkpoint. b.Keep applies to the store.
	_, err := w.saveCheckpoint(b, 1)
	return err
}

// saveCheckpoint writes the checkpoint to the local folder, w.out, where it leaves keep checkpoints. Earlier best models are deleted
// only now, because a run that resumes from the previous checkpoint may have to deliver one of them.
func (w *Writer) saveCheckpoint(b *Batch, keep int) (path string, err error) {
	m := b.Checkpoint.Manifest
	// The manifest carries the last lines of the step log, so that a resumed run does not depend on that file.
	if err := writeExcerpt(&m, b.Lines, run.Step(b.BestAt)); err != nil {
		return "", err
	}
	path, err = checkpoint.Save(Checkpoints(w.out), m, b.Checkpoint.Files, keep)
	if err != nil {
		return "", err
	}
	return path, w.dropBest(b.supersedes)
}

// storeModels puts the best model into the output, and then the checkpoint that names it. In between, restoreBestIfMissing restores that
// model if it is missing from the output.
func (w *Writer) storeModels(b *Batch, r *Receipt) (err error) {
	if err := w.storeBest(b); err != nil {
		return err
	}
	r.Best = true
	if b.Checkpoint == nil {
		return nil
	}
	if !b.DefersBest {
		if err := w.restoreBestIfMissing(b.BestAt, r); err != nil {
			return err
		}
	}
	r.Checkpoint, err = w.storeCheckpoint(b)
	return err
}

// storeBest puts the batch's best model, if it has one, into the output. For an object store, stageModels has saved it already.
func (w *Writer) storeBest(b *Batch) error {
	if w.remote == nil || b.Best == nil {
		return w.saveBest(b.Best)
	}
	// math.MaxInt keeps all earlier best models, which are deleted only after the checkpoint.
	return w.remote.publish(bestName, b.BestAt, math.MaxInt)
}

// storeCheckpoint puts the batch's checkpoint into the output, and then deletes the best models that it supersedes.
func (w *Writer) storeCheckpoint(b *Batch) (address string, err error) {
	store := w.remote
	if store == nil {
		return w.saveCheckpoint(b, b.Keep)
	}
	if err := store.publish(checkpointsName, int64(b.Step), b.Keep); err != nil {
		return "", err
	}
	return store.Folder.Address(stepName(checkpointsName, int64(b.Step))), store.dropBest(b.supersedes)
}

// deliver makes sure that the best model is stored, and writes the result. It deletes all best models but the result's.
func (w *Writer) deliver(b *Batch, _ *Receipt) error {
	hasBest := b.BestAt >= 0
	// ensureBestIsStored verifies the model, and restores it from the checkpoint of its step if necessary. Otherwise it returns ErrBestLost.
	if hasBest && (b.Delivers || b.Result != nil) {
		if err := w.ensureBestIsStored(b.BestAt); err != nil {
			return err
		}
	}
	if b.Result == nil {
		return nil
	}
	// Other commands take the newest best model, so only the one that the result reports may remain, in the store and locally.
	isOtherModel := func(step int64) bool { return hasBest && step != b.BestAt }
	if err := errors.Join(w.remote.dropBest(isOtherModel), w.dropBest(isOtherModel)); err != nil {
		return err
	}
	return w.writeResult(b.Result)
}
