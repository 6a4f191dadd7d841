package rundir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Writer is the output folder as a worker has it. Any worker reads there, and the one of rank 0 writes.
type Writer struct {
	out  string // folder of this machine
	kept *kept  // nil if that is the output folder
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
func (w *Writer) Journal() *Journal { return &Journal{path: JournalFile(w.out), kept: w.kept} }

// Save writes a checkpoint, of which so many are kept, and returns its address.
func (w *Writer) Save(m checkpoint.Manifest, files map[string][]checkpoint.Tensor, keep int) (address string, err error) {
	return w.save(Checkpoints(w.out), m, files, keep)
}

// SaveBest writes the network of the best evaluation, in place of the one before.
func (w *Writer) SaveBest(m checkpoint.Manifest, files map[string][]checkpoint.Tensor) error {
	_, err := w.save(Best(w.out), m, files, 1)
	return err
}

// FindBest returns the path of the best network, which must be that of a step. It fetches it from the store if this worker lacks it.
func (w *Writer) FindBest(step int64) (path string, err error) {
	if w.kept != nil && !w.HasBest(step) {
		path, _, err = checkpoint.Fetch(w.kept.ctx, w.kept.Folder, bestName, w.kept.local, step, step)
	} else {
		path, _, err = checkpoint.Find(Best(w.out))
	}
	if at, _ := checkpoint.StepOf(filepath.Base(path)); err != nil || path == "" || at != step {
		return "", errors.Join(fmt.Errorf("%s does not have the model of step %d", w.Address(Best(w.out)), step), err)
	}
	return path, nil
}

func (w *Writer) save(dir string, m checkpoint.Manifest, files map[string][]checkpoint.Tensor, keep int) (address string, err error) {
	path, err := checkpoint.Save(dir, m, files, keep)
	if err != nil {
		return "", err
	}
	if w.kept != nil {
		w.kept.saved[filepath.Base(dir)] = saved{path, keep}
	}
	return w.Address(path), nil
}

// HasBest reports whether the best network is that of a step.
func (w *Writer) HasBest(step int64) bool {
	entries, _ := os.ReadDir(Best(w.out)) // it has none if it cannot be read
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		at, ok := checkpoint.StepOf(e.Name())
		return ok && at == step
	})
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

// WriteResult writes the result of the run.
func (w *Writer) WriteResult(r *Result) error {
	text, err := encodeResult(r)
	if err != nil {
		return err
	}
	return writeObject(ResultFile(w.out), "result", text)
}

func encodeResult(r *Result) ([]byte, error) {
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

// kept copies what rank 0 writes to its own folder, in the background, to the store that has the output. Until that has
// ended the worker writes nothing more: what becomes due waits in memory, as it does for a disk that is full.
type kept struct {
	Mirror
	ctx    context.Context
	cancel context.CancelFunc
	name   string // of this worker

	copying chan error       // has the outcome of what is being copied; nil if nothing is. The rest belongs to the copy meanwhile.
	saved   map[string]saved // checkpoints that are to be copied, by their folder's name
	since   time.Time        // other files that have changed since are to be copied
	next    time.Time        // when the step log is due again
	taken   bool             // and nothing has been copied since
}

// saved is the newest checkpoint of a folder, in which so many are kept.
type saved struct {
	path string
	keep int
}

const (
	copyEvery = 20 * time.Second // between two copies of the whole step log
	answers   = 2 * time.Second  // for which a generation waits for the store before it goes on without
)

// take makes the step log this worker's, with the lines that others have written.
func (k *kept) take() error {
	if k == nil {
		return nil
	}
	k.taken = true
	if k.copying != nil { // since before somebody joined who does not know all lines: another copy has to follow at once
		select {
		case <-k.copying:
			k.copying = nil
		case <-time.After(takenPause):
		}
	}
	path := JournalFile(k.local)
	ctx, cancel := context.WithTimeout(k.ctx, answers)
	defer cancel()
	o, err := k.Look(ctx, logName)
	for got := (bucket.Object{}); err == nil && o != got; o, err = k.Look(ctx, logName) { // again, if the other one has written meanwhile
		if o.Owner == k.name {
			return nil
		}
		if err := k.Get(k.ctx, logName, path); err != nil {
			return err
		}
		got = o
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(path, nil, 0o666)
	}
	if err != nil {
		return err
	}
	return k.Put(k.ctx, logName, path, k.name)
}

// owns returns ErrReplaced if another worker has taken the log.
func (k *kept) owns() error {
	o, err := k.Look(k.ctx, logName)
	if errors.Is(err, fs.ErrNotExist) || err == nil && o.Owner != k.name {
		return ErrReplaced
	}
	return err
}

// takenPause bounds how long a new writer waits for its first copy: workers who join with it do not know the lines of
// before, and could not replace them if it were lost.
const takenPause = time.Second

// Copy begins to copy what is new to the store, if the step log is due or something cannot wait for it.
func (w *Writer) Copy(now bool) {
	k := w.kept
	if k == nil || !now && !k.taken && time.Now().Before(k.next) {
		return
	}
	outcome, done := make(chan error, 1), make(chan struct{})
	k.copying = outcome
	go func() {
		outcome <- k.copy()
		close(done)
	}()
	if k.taken {
		k.taken = false
		select {
		case <-done:
		case <-time.After(takenPause):
		}
	}
}

// ErrCopying says that the outcome is not known yet.
var ErrCopying = errors.New("the output is being copied")

// Copying reports whether something is, or has been and Copied was not asked since.
func (w *Writer) Copying() bool { return w.kept != nil && w.kept.copying != nil }

// Copied returns how the last copy ended, once.
func (w *Writer) Copied() error {
	if !w.Copying() {
		return nil
	}
	k := w.kept
	select {
	case err := <-k.copying:
		k.copying, k.next = nil, time.Now().Add(copyEvery)
		if err != nil {
			k.next = time.Time{}
		}
		return err
	default:
		return ErrCopying
	}
}

// copy copies the step log, checkpoints, and what else has changed in the folder: the result last. It returns ErrReplaced
// if another worker has taken the log.
func (k *kept) copy() error {
	if err := k.owns(); err != nil {
		return err
	}
	begin := time.Now()
	if err := k.Put(k.ctx, logName, JournalFile(k.local), k.name); err != nil {
		return err
	}
	if err := k.owns(); err != nil { // whoever took the log meanwhile would continue from a checkpoint without its lines
		return err
	}
	for dir, s := range k.saved {
		if err := checkpoint.Publish(k.ctx, k.Folder, dir, s.path, s.keep); err != nil {
			return err
		}
		delete(k.saved, dir)
	}
	entries, err := os.ReadDir(k.local)
	if err != nil {
		return err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() || e.Name() == logName || filepath.Ext(e.Name()) == ".tmp" || info.ModTime().Before(k.since) {
			continue
		}
		if err := k.Put(k.ctx, e.Name(), filepath.Join(k.local, e.Name()), ""); err != nil {
			return err
		}
	}
	k.since = begin.Add(-time.Second) // the clock of files is coarse
	return nil
}

// fetch brings the newest checkpoint here.
func (k *kept) fetch() (skipped []checkpoint.Skipped, err error) {
	if k == nil {
		return nil, nil
	}
	_, skipped, err = checkpoint.Fetch(k.ctx, k.Folder, checkpointsName, k.local, 0, math.MaxInt64)
	return skipped, err
}

// catchUp brings the newest checkpoint here if it is of a later step than the one given.
func (k *kept) catchUp(step int64) error {
	if k == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(k.ctx, answers)
	defer cancel()
	newest, err := checkpoint.Newest(ctx, k.Folder, checkpointsName, step)
	if err == nil && newest != "" {
		_, err = k.fetch()
	}
	return err
}

// writable makes sure that this worker may write to the store.
func (k *kept) writable() error {
	if k == nil {
		return nil
	}
	const name = ".can-be-written"
	path := filepath.Join(k.local, name)
	if err := os.WriteFile(path, []byte(k.name), 0o666); err != nil {
		return err
	}
	err := k.Put(k.ctx, name, path, "")
	if err == nil {
		err = k.Delete(k.ctx, name)
	}
	return errors.Join(err, os.Remove(path))
}
