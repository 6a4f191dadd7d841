package rundir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// kept copies what rank 0 writes to its own folder, in the background, to the store that has the output. Until that has
// ended the worker writes nothing more: what becomes due waits in memory, as it does for a disk that is full.
type kept struct {
	Mirror
	ctx    context.Context
	cancel context.CancelFunc
	name   string // of this worker

	patience patience
	moved    atomic.Pointer[time.Time] // when the store last took bytes of a checkpoint; nil unless one is being uploaded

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
	best int64 // the step of the best model that it is or names
}

// copyEvery is the time between two copies of the whole step log.
const copyEvery = 20 * time.Second

// take makes the step log this worker's, with the lines that others have written.
func (k *kept) take() error {
	if k == nil {
		return nil
	}
	k.taken = true
	if k.copying != nil { // since before somebody joined who may not know all lines: another copy has to follow at once
		select {
		case <-k.copying:
			k.copying = nil
		case <-time.After(takenPause):
		}
	}
	path := JournalFile(k.local)
	var o bucket.Object
	err := k.patience.ask(k.ctx, func(ctx context.Context) (err error) {
		o, err = k.Look(ctx, logName)
		return err
	})
	if err == nil && o.Owner == k.name {
		return nil
	}
	if err == nil {
		err = k.download(o, path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(path, nil, 0o666)
	}
	if err != nil {
		return err
	}
	return k.Put(k.ctx, logName, path, k.name)
}

// download fetches the step log, and does so again if its writer has replaced it meanwhile. It has no deadline: the store has just
// answered, and a long log may take its time.
func (k *kept) download(o bucket.Object, path string) error {
	const tries = 5
	for range tries {
		if err := k.Get(k.ctx, logName, path); err != nil {
			return err
		}
		now, err := k.Look(k.ctx, logName)
		if err != nil || now == o {
			return err
		}
		o = now
	}
	return fmt.Errorf("%s has changed during each of %d downloads; check that no other run writes there", k.Folder.Address(logName), tries)
}

// owns returns ErrReplaced if another worker has taken the log.
func (k *kept) owns() error {
	o, err := k.Look(k.ctx, logName)
	if errors.Is(err, fs.ErrNotExist) || err == nil && o.Owner != k.name {
		return ErrReplaced
	}
	return err
}

// takenPause bounds how long a new writer waits for its first copy: workers of earlier releases who join do not know the lines of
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

// uploadPause is the longest pause of an upload that progresses. The network's buffers must drain, and the store must join the parts.
const uploadPause = time.Minute

// Uploading reports whether the upload of a checkpoint or of the best model progresses.
func (w *Writer) Uploading() bool {
	if w.kept == nil {
		return false
	}
	moved := w.kept.moved.Load()
	return moved != nil && time.Since(*moved) < uploadPause
}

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

// copy copies what is new. The worker can be lost after any object, so each follows those that it relies on: the step log and the
// small files, the best model, the checkpoint, and the result. It returns ErrReplaced if another worker has taken the log.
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
	changed, err := k.changed()
	if err != nil {
		return err
	}
	ended := slices.Contains(changed, resultName)
	for _, name := range changed {
		if name == resultName {
			continue
		}
		if err := k.Put(k.ctx, name, filepath.Join(k.local, name), ""); err != nil {
			return err
		}
	}
	if err := k.publish(); err != nil {
		return err
	}
	if ended {
		if err := k.Put(k.ctx, resultName, ResultFile(k.local), ""); err != nil {
			return err
		}
	}
	k.since = begin.Add(-time.Second) // the clock of files is coarse
	return nil
}

// changed lists the files beside the step log that have changed since the last copy.
func (k *kept) changed() (names []string, err error) {
	entries, err := os.ReadDir(k.local)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() && e.Name() != logName && filepath.Ext(e.Name()) != ".tmp" && !info.ModTime().Before(k.since) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// publish copies the best model, and then the checkpoint that names it.
func (k *kept) publish() error {
	ctx := bucket.WithUploadProgress(k.ctx, func() { k.moved.Store(new(time.Now())) })
	defer k.moved.Store(nil)
	for _, dir := range []string{bestName, checkpointsName} {
		s, due := k.saved[dir]
		if !due {
			continue
		}
		if err := checkpoint.Publish(ctx, k.Folder, dir, s.path, s.keep); err != nil {
			return err
		}
		if dir == checkpointsName {
			if err := k.dropBest(before(s.best)); err != nil {
				return err
			}
		}
		delete(k.saved, dir)
	}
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
	newest, err := k.newest(k.ctx, step)
	if err == nil && newest != "" {
		_, err = k.fetch()
	}
	return err
}

// newest names the newest checkpoint of a later step than the one given, or is empty.
func (k *kept) newest(ctx context.Context, step int64) (name string, err error) {
	err = k.patience.ask(ctx, func(ctx context.Context) (err error) {
		name, err = checkpoint.Newest(ctx, k.Folder, checkpointsName, step)
		return err
	})
	return name, err
}

// writable makes sure that this worker may write to the store. Each worker uses a name of its own, since stores throttle writes to one.
func (k *kept) writable() error {
	if k == nil {
		return nil
	}
	name := ".can-be-written-" + rand.Text()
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
