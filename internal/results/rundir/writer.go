package rundir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/results/tfevents"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/run"
)

// Writer is a worker's access to the output folder. batch.go and journal.go have the rules by which it writes.
type Writer struct {
	out    string  // the local folder
	remote *remote // nil if out is the output folder itself

	output vfs.Folder      // output is the output folder, wherever it is.
	ctx    context.Context // ctx ends the requests to output.

	log         journal        // the step log
	events      *tfevents.File // the event file of TensorBoard
	logInUse    chan struct{}  // the lock of log and events, which a send takes; see withLog
	backlog     backlog        // what is still to be appended to them
	appendFails atomic.Bool    // the last attempt to append has failed

	reachDisk func() error // does nothing, except in simulations; see WithDiskFaults
	closing   sync.Once
	closed    chan struct{} // Close closes this channel.

	damagedSteps  sync.Map // has the steps of the checkpoints that could not be loaded
	earlierResult string   // text of result.json when this worker started
	// resultStep is the step of the stored result, as this writer has last seen it. logInUse guards it; see dropOutdatedResult.
	resultStep run.Step
}

type diskFaultsKey struct{}

// WithDiskFaults is for simulations. A Writer of the returned context calls faults before each group of disk accesses, so that
// faults can delay them or make them fail.
func WithDiskFaults(ctx context.Context, faults func() error) context.Context {
	return context.WithValue(ctx, diskFaultsKey{}, faults)
}

// NewWriter returns the writer of the folder out. If store is not nil, the store has the output, and out is the worker's own
// staging folder, which is empty at first. worker is the worker's name. Close must be called.
func NewWriter(ctx context.Context, out string, store *bucket.Folder, worker string) *Writer {
	w := &Writer{out: out, events: tfevents.New(out), logInUse: make(chan struct{}, 1), closed: make(chan struct{})}
	w.output, w.ctx = vfs.OnDisk(out), ctx
	w.resultStep = noResult
	w.reachDisk = func() error { return nil }
	if faults, ok := ctx.Value(diskFaultsKey{}).(func() error); ok {
		w.reachDisk = faults
	}
	w.log.file = &diskLog{path: JournalFile(out)}
	if store != nil {
		w.remote = &remote{Mirror: Mirror{Folder: store, local: out}, name: worker, uploaded: map[string]fs.FileInfo{}}
		w.remote.ctx, w.remote.cancel = context.WithCancel(ctx)
		w.remote.uploadCtx = bucket.WithUploadProgress(w.remote.ctx, w.remote.noteProgress)
		w.output, w.ctx = vfs.InBucket(store), w.remote.ctx
		w.log.file = &bucketLog{store: w.remote}
	}
	w.log.name = w.Address(JournalFile(out))
	w.log.hasLaterCheckpoint = func(step run.Step) (bool, error) {
		laterCheckpoint, err := w.ahead(step) // its step, or 0 if there is none
		return laterCheckpoint > 0, err
	}
	return w
}

// Close ends appending, and all requests to an object store. It may be called again.
func (w *Writer) Close() {
	if w.remote != nil {
		w.remote.cancel()
	}
	w.closing.Do(func() {
		close(w.closed)
		// Close waits for the log's lock, and keeps it for good.
		select {
		case w.logInUse <- struct{}{}:
			_ = w.log.file.close() // Store syncs the lines that a checkpoint relies on
		case <-time.After(leastPatience): // the disk hangs
		}
	})
}

// Address returns where other processes find a file or folder of the output, or the output itself.
func (w *Writer) Address(path string) string {
	if w.remote == nil {
		return path
	}
	return w.remote.Address(path)
}

// Check makes sure, before a worker joins, that it could do the writing of rank 0: the output is writable, and its step log is not
// of a newer release. It also remembers the existing result.
func (w *Writer) Check() error {
	if err := w.Probe(); err != nil {
		return err
	}
	result, _, err := w.read(resultName)
	w.earlierResult = string(result)
	w.resultStep = stepOfResult(result)
	if err != nil { // The first step reads the result again, and reports the error.
		w.resultStep = 0
	}
	return checkLog(w.out)
}

// Probe writes and deletes a small file. It may run concurrently with Store.
func (w *Writer) Probe() error {
	err := cmp.Or(w.reachDisk(), os.MkdirAll(w.out, 0o777))
	if err == nil {
		err = disk.Probe(w.out)
	}
	if err != nil {
		return fmt.Errorf("the output folder %s cannot be written: free space there or choose another folder: %w", w.out, err)
	}
	return w.remote.checkWritable() // This is nil without a store.
}

// find returns the path of the checkpoint or best model of a step, which it may fetch from the store; "" if there is none that can be used.
// dir is the name of the subfolder that has the checkpoints, or the best models.
func (w *Writer) find(dir string, step int64) (path string, err error) {
	folders, err := stepFolders(filepath.Join(w.out, dir))
	if err != nil {
		return "", err
	}
	if path := folders[step]; path != "" {
		_, err := checkpoint.Verify(path)
		if err == nil {
			return path, nil
		}
		// A checkpoint that cannot be read may be intact, so that is an error. A damaged one counts as missing.
		if errors.Is(err, checkpoint.ErrUnreadable) {
			return "", err
		}
	}
	// On a disk there is nowhere else to look. An unreachable network share must be an error, and not a lost checkpoint, so the
	// checkpoint counts as missing only if the step log is there.
	if w.remote == nil {
		_, err := os.Stat(currentLog(JournalFile(w.out)))
		return "", err
	}
	// The range of acceptable steps has only this step.
	path, _, err = checkpoint.Fetch(w.remote.ctx, w.remote.Folder, dir, w.out, step, step)
	return path, err
}
