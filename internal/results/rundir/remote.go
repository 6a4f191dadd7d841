package rundir

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/results/tfevents"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// remote is an output folder in an object store. The worker stages its files in a local folder of its own.
// A nil *remote stands for an output folder on a disk. noteIdle, uploadLocalFiles and checkWritable accept it, and do nothing.
type remote struct {
	Mirror                    // has the local folder, and the store's operations: Look, Get, Put and Delete
	ctx       context.Context // for requests to the store; cancel ends it
	uploadCtx context.Context // like ctx, but an upload calls noteProgress as it sends bytes
	cancel    context.CancelFunc
	name      string // this worker's name

	// patience is the timeout of small requests, which adapts to the store's speed.
	patience     patience
	lastProgress atomic.Pointer[time.Time] // when the store last took bytes; nil while no upload is under way
	downloads    atomic.Int32              // downloads in progress; the store's client ends one that stalls
	uploaded     map[string]fs.FileInfo    // size and time of each file at its last upload by uploadLocalFiles

	// mayHaveTruncatedLog says that this writer may have overwritten a longer step log with its own; see repairLog.
	mayHaveTruncatedLog atomic.Bool
}

// metadata returns the store's metadata of an object, which is zero if the object is missing.
func (store *remote) metadata(name string) (bucket.Object, error) {
	o, err := store.Look(store.ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return bucket.Object{}, nil
	}
	return o, err
}

// read returns the content of an object, which is empty if it is missing, and the version that it had before the download.
func (store *remote) read(name string) (text []byte, version string, err error) {
	o, err := store.metadata(name)
	if err == nil {
		text, err = store.content(name, o)
	}
	return text, o.Version, err
}

// content downloads the object that o describes. If another writer has replaced it since, the result is the later version. It is nil if o
// is missing or empty.
func (store *remote) content(name string, o bucket.Object) ([]byte, error) {
	if o.Size == 0 {
		return nil, nil
	}
	store.downloads.Add(1)
	defer store.downloads.Add(-1)
	// Get downloads only to a file, so the content passes through a temporary one in the local folder.
	path := filepath.Join(store.local, "."+rand.Text())
	if err := store.Get(store.ctx, name, path); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	return text, errors.Join(err, os.Remove(path))
}

// uploadPause is the longest pause that still counts as an upload in progress. After the last bytes were sent, the network's
// buffers must still drain, and the store must join the parts of a large object.
const uploadPause = time.Minute

// Transferring reports whether an upload is making progress, or a download that a batch needs is under way. It is false for an
// output folder on a disk.
func (w *Writer) Transferring() bool {
	if w.remote == nil {
		return false
	}
	lastProgress := w.remote.lastProgress.Load()
	isUploading := lastProgress != nil && time.Since(*lastProgress) < uploadPause
	return isUploading || w.remote.downloads.Load() > 0
}

// noteProgress records that a transfer has just made progress.
func (store *remote) noteProgress() { store.lastProgress.Store(new(time.Now())) }

// noteIdle records that no upload is under way.
func (store *remote) noteIdle() {
	if store != nil {
		store.lastProgress.Store(nil)
	}
}

// eventFileBytes is the size at which an event file is complete. Until then, it is uploaded again as it grows.
const eventFileBytes = 128 << 10

// uploadLocalFiles uploads split.json and TensorBoard's event files from the worker's local folder, if they have changed.
func (store *remote) uploadLocalFiles() error {
	if store == nil {
		return nil
	}
	entries, err := os.ReadDir(store.local)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if name != splitName && !strings.HasPrefix(name, tfevents.Prefix) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if last := store.uploaded[name]; last != nil && last.Size() == info.Size() && last.ModTime().Equal(info.ModTime()) {
			continue
		}
		if err := store.Put(store.uploadCtx, name, filepath.Join(store.local, name)); err != nil {
			return err
		}
		store.uploaded[name] = info
		isFullEventFile := name != splitName && info.Size() >= eventFileBytes
		if !isFullEventFile {
			continue
		}
		// The removal of the local copy starts a new event file. If it fails, this one goes on growing.
		if err := os.Remove(filepath.Join(store.local, name)); err == nil {
			delete(store.uploaded, name)
		}
	}
	return nil
}

// publish uploads the checkpoint or best model of a step, which must have been saved in the local folder. dir is checkpointsName or
// bestName. Of this step and the older ones in dir, only the newest keep stay in the store.
func (store *remote) publish(dir string, step int64, keep int) error {
	return checkpoint.Publish(store.uploadCtx, store.Folder, dir, filepath.Join(store.local, stepName(dir, step)), keep)
}

// newestInStore returns the name of the store's newest checkpoint that is later than step, or "".
func (store *remote) newestInStore(ctx context.Context, step int64) (name string, err error) {
	// ask makes the request with the current timeout, and adapts that to the time that the request took.
	err = store.patience.ask(ctx, func(ctx context.Context) (err error) {
		name, err = checkpoint.Newest(ctx, store.Folder, checkpointsName, step)
		return err
	})
	return name, err
}

// checkWritable checks that this worker may write to the store, by uploading and deleting a small object.
// Each worker uses an object name of its own, since stores throttle writes to a single object.
func (store *remote) checkWritable() error {
	if store == nil {
		return nil
	}
	name := ".can-be-written-" + rand.Text()
	path := filepath.Join(store.local, name)
	if err := os.WriteFile(path, []byte(store.name), 0o666); err != nil {
		return err
	}
	err := store.Put(store.ctx, name, path)
	if err == nil {
		err = store.Delete(store.ctx, name)
	}
	return errors.Join(err, os.Remove(path))
}
