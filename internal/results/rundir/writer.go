package rundir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Writer is the output folder as a worker has it. Any worker reads there, and the one of rank 0 writes.
type Writer struct {
	out  string // folder of this machine
	kept *kept  // nil if that is the output folder
	cut  Lines  // see Journal
}

// NewWriter returns the writer of a folder. If a store is given, that has the output, and the folder is the worker's own and empty at
// first. Close must be called.
func NewWriter(ctx context.Context, out string, store *bucket.Folder, worker string) *Writer {
	w := &Writer{out: out}
	if store != nil {
		w.kept = &kept{Mirror: Mirror{store, out}, name: worker, saved: map[string]saved{}}
		w.kept.ctx, w.kept.cancel = context.WithCancel(ctx)
	}
	return w
}

// Close ends what is being copied.
func (w *Writer) Close() {
	if k := w.kept; k != nil {
		k.cancel()
		if k.copying != nil {
			<-k.copying
		}
	}
}

// Address is where others find a file or folder of the output, or the output itself.
func (w *Writer) Address(path string) string {
	if w.kept == nil {
		return path
	}
	return w.kept.Address(path)
}

// Check makes sure, before a worker joins, that it could write what a rank 0 has to, and may.
func (w *Writer) Check() error {
	err := os.MkdirAll(w.out, 0o777)
	if err == nil {
		var f *os.File
		if f, err = os.CreateTemp(w.out, ".can-be-written-"); err == nil {
			_, err = f.Write(make([]byte, 4096))
			err = errors.Join(err, f.Close(), os.Remove(f.Name()))
		}
	}
	if err != nil {
		return fmt.Errorf("the output folder %s cannot be written: free space there or choose another folder: %w", w.out, err)
	}
	return errors.Join(checkLog(w.out), w.kept.writable())
}

// Journal returns the step log, which is not open yet.
func (w *Writer) Journal() *Journal {
	return &Journal{path: JournalFile(w.out), kept: w.kept, cut: &w.cut}
}

// Save writes a checkpoint, of which so many are kept, and returns its address. best is the step of the best model that it names.
// Earlier best models are deleted only now, because a run that resumes from the previous checkpoint may have to deliver one.
func (w *Writer) Save(m checkpoint.Manifest, files map[string][]checkpoint.Tensor, keep int, best int64) (address string, err error) {
	if err := w.syncLog(); err != nil {
		return "", err
	}
	path, err := checkpoint.Save(Checkpoints(w.out), m, files, keep)
	if err != nil {
		return "", err
	}
	if w.kept != nil {
		w.kept.saved[checkpointsName] = saved{path, keep, best}
		if w.kept.saved[bestName].best < best { // another rank 0 has stored a better model, and this one is deleted below
			delete(w.kept.saved, bestName)
		}
	}
	return w.Address(path), w.dropBest(before(best))
}

// syncLog makes the step log outlast the loss of this host. A checkpoint does, and a run that resumes from it cannot write the earlier lines.
func (w *Writer) syncLog() error {
	if w.kept != nil {
		return nil
	}
	if err := disk.Sync(JournalFile(w.out)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("step log: %w", err)
	}
	return nil
}

// FindCheckpoint returns the path of the checkpoint of a step, which it may fetch from the store; "" if there is none that can be used.
func (w *Writer) FindCheckpoint(step int64) (path string, err error) {
	return w.find(checkpointsName, step)
}

// find is FindCheckpoint in a folder of the output.
func (w *Writer) find(dir string, step int64) (path string, err error) {
	if path := stepFolders(filepath.Join(w.out, dir))[step]; path != "" {
		_, err := checkpoint.Verify(path)
		if err == nil {
			return path, nil
		}
		if errors.As(err, new(*fs.PathError)) { // it may be whole
			return "", err
		}
	}
	if w.kept == nil { // a share that is away has lost nothing
		if _, err := os.ReadDir(filepath.Join(w.out, dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		_, err := os.Stat(currentLog(JournalFile(w.out)))
		return "", err
	}
	path, _, err = checkpoint.Fetch(w.kept.ctx, w.kept.Folder, dir, w.out, step, step)
	return path, err
}

// Newest returns the path of the newest checkpoint that can be used, or checkpoint.ErrNone.
func (w *Writer) Newest() (path string, skipped []checkpoint.Skipped, err error) {
	passed, err := w.kept.fetch()
	if err != nil {
		return "", nil, err
	}
	path, skipped, err = checkpoint.Find(Checkpoints(w.out))
	return path, append(passed, skipped...), err
}

// After returns the path of the newest checkpoint of a later step than the one given, or "". It may do so with an error.
func (w *Writer) After(step int64) (path string, err error) {
	err = w.kept.catchUp(step)
	path, failed := checkpoint.After(Checkpoints(w.out), step)
	return path, errors.Join(err, failed)
}

// WriteResult writes the result of the run. The error is ErrBestLost if the output lacks the best model that it reports.
func (w *Writer) WriteResult(r *scoring.Result) error {
	if err := w.settleBest(r); err != nil {
		return err
	}
	text, err := encodeResult(r)
	if err != nil {
		return err
	}
	return writeObject(ResultFile(w.out), "result", text)
}

func encodeResult(r *scoring.Result) ([]byte, error) {
	r.Finished, r.Format = r.Pending == "", resultFormat
	text, err := json.MarshalIndent(r, "", "  ")
	return append(text, '\n'), err
}

// WriteNeighbours writes the sample neighbours of an evaluation.
func (w *Writer) WriteNeighbours(n *history.Neighbours) error {
	b, err := json.Marshal(neighboursJSON{n, neighboursFormat})
	if err != nil {
		return err
	}
	return writeObject(filepath.Join(w.out, neighboursName), "sample neighbours", b)
}
