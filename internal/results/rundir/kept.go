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

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// kept is an output folder in an object store. The worker stages its files in a folder of its own.
type kept struct {
	Mirror
	ctx    context.Context
	cancel context.CancelFunc
	name   string // of this worker

	patience patience
	moved    atomic.Pointer[time.Time] // when the store last took bytes of a checkpoint; nil unless one is being uploaded
	uploaded map[string]fs.FileInfo    // see uploadLocalFiles

	mayHaveCut atomic.Bool // see repairLog
}

// look returns what the store knows of an object, which is zero if it is missing.
func (k *kept) look(name string) (bucket.Object, error) {
	o, err := k.Look(k.ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return bucket.Object{}, nil
	}
	return o, err
}

// read returns the content of an object, which is empty if it is missing, and its version before that was read.
func (k *kept) read(name string) (text []byte, version string, err error) {
	o, err := k.look(name)
	if err == nil {
		text, err = k.content(name, o)
	}
	return text, o.Version, err
}

// content downloads an object that look has described, or a later version.
func (k *kept) content(name string, o bucket.Object) ([]byte, error) {
	if o.Size == 0 {
		return nil, nil
	}
	path := filepath.Join(k.local, "."+rand.Text())
	if err := k.Get(k.ctx, name, path); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	return text, errors.Join(err, os.Remove(path))
}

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

// uploadLocalFiles uploads what other packages write to the worker's folder, if it has changed: the split and TensorBoard's events.
func (k *kept) uploadLocalFiles() error {
	if k == nil {
		return nil
	}
	entries, err := os.ReadDir(k.local)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if name != splitName && !strings.HasPrefix(name, "events.") {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if last := k.uploaded[name]; last != nil && last.Size() == info.Size() && last.ModTime().Equal(info.ModTime()) {
			continue
		}
		if err := k.Put(k.ctx, name, filepath.Join(k.local, name), ""); err != nil {
			return err
		}
		k.uploaded[name] = info
	}
	return nil
}

// publish uploads a staged checkpoint or best model, of which so many are kept.
func (k *kept) publish(dir string, step int64, keep int) error {
	ctx := bucket.WithUploadProgress(k.ctx, func() { k.moved.Store(new(time.Now())) })
	defer k.moved.Store(nil)
	return checkpoint.Publish(ctx, k.Folder, dir, filepath.Join(k.local, stepName(dir, step)), keep)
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
