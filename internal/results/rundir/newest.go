package rundir

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// The files of a checkpoint that a best model lacks: the optimiser's state, and the hashes of the run's images.
const (
	OptimizerFile = "optimizer"
	ImagesFile    = "images"
)

// stepName is the name of a checkpoint's folder below the output.
func stepName(dir string, step int64) string { return fmt.Sprintf("%s/step-%08d", dir, step) }

// steps lists the steps of the checkpoints or best models in the subfolder dir of the output, by their names alone.
func (w *Writer) steps(dir string) (steps []int64, err error) {
	return listSteps(w.ctx, w.output, dir)
}

// ahead returns the step of the newest checkpoint if that is later than own, and otherwise 0. Checkpoints that this
// worker has found damaged do not count.
func (w *Writer) ahead(own run.Step) (newest int64, err error) {
	steps, err := w.steps(checkpointsName)
	for _, step := range steps {
		_, isDamaged := w.damagedSteps.Load(step)
		if step > int64(own) && !isDamaged {
			newest = max(newest, step)
		}
	}
	return newest, err
}

// manifest reads the manifest of the checkpoint of a step.
func (w *Writer) manifest(step int64) (m checkpoint.Manifest, err error) {
	text, _, err := w.read(path.Join(stepName(checkpointsName, step), manifestName))
	if err != nil {
		return m, err
	}
	err = json.Unmarshal(text, &m)
	if err == nil && (m.Format != checkpoint.Format || m.Step != step) {
		err = fmt.Errorf("the manifest of step %d has format %d and step %d", step, m.Format, m.Step)
	}
	return m, err
}

// Describe returns the address and the manifest of the newest checkpoint, with the tensors of some small files. groups names
// these without their extension, such as ImagesFile, and those that the checkpoint lacks are left out. Describe reads no weights.
// If there is no checkpoint after step 0, the error is checkpoint.ErrNone.
func (w *Writer) Describe(groups ...string) (address string, c Contents, err error) {
	step, err := w.ahead(0)
	if step == 0 {
		return "", c, errors.Join(err, checkpoint.ErrNone)
	}
	c.Manifest, err = w.manifest(step)
	if err != nil {
		return "", c, err
	}
	folder := stepName(checkpointsName, step)
	c.Files = map[string][]checkpoint.Tensor{}
	for _, group := range groups {
		name := group + ".safetensors"
		want, listed := c.Manifest.Files[name]
		if !listed {
			continue
		}
		c.Files[group], err = w.readTensors(path.Join(folder, name), want)
		if err != nil {
			break
		}
	}
	return w.Address(filepath.Join(w.out, folder)), c, err
}

// readTensors reads a tensor file of the output, and checks it against want, its entry in the manifest.
func (w *Writer) readTensors(name string, want checkpoint.File) ([]checkpoint.Tensor, error) {
	content, _, err := w.read(name)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(content); hex.EncodeToString(sum[:]) != want.SHA256 {
		return nil, fmt.Errorf("%s is missing or corrupt", name)
	}
	return checkpoint.ReadTensors(bytes.NewReader(content), int64(len(content)))
}

// Fetched is a verified checkpoint on this machine.
type Fetched struct {
	Folder  string               // where the checkpoint is on this machine
	Address string               // where the checkpoint is in the output
	Skipped []checkpoint.Skipped // the newer checkpoints that cannot be used

	copies string // the temporary folder of a download
}

// Release deletes what was downloaded.
func (f Fetched) Release() {
	_ = os.RemoveAll(f.copies) // a leftover does no harm, since the worker's own folder is temporary
}

// Fetch returns the newest usable checkpoint, if that is later than the step after. Otherwise the error is checkpoint.ErrNone.
// It may run concurrently with Store and with itself. Release must be called, also after an error.
func (w *Writer) Fetch(ctx context.Context, after run.Step) (f Fetched, err error) {
	// On a disk, the checkpoint is read in place. From an object store, it is downloaded into this worker's own folder, w.out.
	if w.remote == nil {
		f.Folder, f.Skipped, err = checkpoint.Find(Checkpoints(w.out))
	} else {
		f.copies = filepath.Join(w.out, "loading", rand.Text())
		firstStep, lastStep := int64(after)+1, int64(math.MaxInt64)
		f.Folder, f.Skipped, err = checkpoint.Fetch(ctx, w.remote.Folder, checkpointsName, f.copies, firstStep, lastStep)
	}
	for _, s := range f.Skipped {
		if step, ok := checkpoint.StepOf(filepath.Base(s.Path)); ok {
			w.damagedSteps.Store(step, true)
		}
	}
	if err != nil {
		return f, err
	}
	step, ok := checkpoint.StepOf(filepath.Base(f.Folder))
	if !ok || step <= int64(after) {
		return f, checkpoint.ErrNone
	}
	f.Address = w.Address(filepath.Join(w.out, stepName(checkpointsName, step)))
	return f, nil
}
