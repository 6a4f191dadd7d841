package rundir

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Other commands take the newest model in the folder "best". Wherever a run stops, the folder has the model that the newest
// checkpoint names. Once there is a result, the folder has only the model that the result reports. A run that selects no model
// stores none there before its end.
//
// w.out is the local folder, and w.remote the object store that has the output. For a disk, w.remote is nil, and w.out is the output.
// bestName and checkpointsName are the two subfolders with one checkpoint for each stored step, and Best(w.out) is the local path of
// the first. w.steps lists the steps that the output has in a subfolder, by their names alone. w.find returns the local path of a step's
// verified checkpoint, which it may download, or "" if there is none. A checkpoint's manifest lists its files with their hashes.

// keepAllModels is passed as the number of checkpoints to keep, so that saving or uploading one deletes no other.
const keepAllModels = math.MaxInt

// ErrBestLost says that a run cannot deliver the model that it would report.
var ErrBestLost = errors.New("the run cannot deliver its best model")

// bestLost is the error of the run at an address that lacks the best model of a step.
func bestLost(address string, step int64) error {
	return fmt.Errorf("%w: the model of step %d is missing or damaged in %s. Restore that folder and resume the run, or train the same model again in "+
		"another folder. The last model is in %s", ErrBestLost, step, vfs.Join(address, bestName), vfs.Join(address, checkpointsName))
}

// saveBest writes the network of the best evaluation to the local folder, beside the earlier best models. It does nothing
// if model is nil.
func (w *Writer) saveBest(model *Contents) error {
	if model == nil {
		return nil
	}
	// An attempt that was killed before its next checkpoint may have had other images or other hardware. The model that it has left
	// for the same step is then replaced.
	old := filepath.Join(w.out, stepName(bestName, model.Manifest.Step))
	if err := discardOtherModel(old, model.Files[ModelFile]); err != nil {
		return err
	}
	_, err := checkpoint.Save(Best(w.out), model.Manifest, model.Files, keepAllModels)
	return err
}

// discardOtherModel deletes a folder if it is a valid checkpoint whose weights differ from model. It hashes model as it
// would be written, and compares that with the hash in the manifest.
func discardOtherModel(folder string, model []checkpoint.Tensor) error {
	manifest, err := checkpoint.Verify(disk.Fresh(folder))
	if errors.Is(err, checkpoint.ErrUnreadable) {
		return err
	}
	sum := sha256.New()
	if err != nil || checkpoint.WriteTensors(sum, model) != nil { // checkpoint.Save deals with both errors
		return nil
	}
	if manifest.Files[ModelFile+".safetensors"].SHA256 == hex.EncodeToString(sum.Sum(nil)) {
		return nil
	}
	return disk.Discard(folder)
}

// FindBest returns the path of the best network of a step, and verifies it. It fetches it from the store if this worker lacks it.
// The error is ErrBestLost if it is missing or damaged.
func (w *Writer) FindBest(step int64) (path string, err error) {
	path, err = w.find(bestName, step)
	if path == "" && err == nil {
		err = bestLost(w.Address(w.out), step)
	}
	return path, err
}

// HasBest checks in the background whether the local folder has the best network of a step, and sends the answer. The caller can
// thus stop waiting for a disk that hangs. reachDisk fails only in simulations.
func (w *Writer) HasBest(step int64) <-chan bool {
	answer := make(chan bool, 1)
	go func() {
		folders, _ := stepFolders(Best(w.out)) // A worker that cannot list the folder cannot hand the model on either.
		answer <- w.reachDisk() == nil && folders[step] != ""
	}()
	return answer
}

// restoreBestIfMissing puts the best model of a step back if the output lacks it. Otherwise it only lists folders. A negative step says
// that there is no best model. If the model cannot be restored, the receipt gets a warning, and the run goes on.
func (w *Writer) restoreBestIfMissing(step int64, receipt *Receipt) error {
	steps, err := w.steps(bestName)
	if step < 0 || err != nil || slices.Contains(steps, step) {
		return err
	}
	err = w.ensureBestIsStored(step)
	if !errors.Is(err, ErrBestLost) {
		return err
	}
	lost := fmt.Errorf("the best model so far, of step %d, is missing; the run fails at its end unless a later model is better", step)
	receipt.Warning = errors.Join(receipt.Warning, lost)
	return nil
}

// ensureBestIsStored makes sure that both this machine and the output have the best model of a step. It uses a copy from either, or
// else the checkpoint of that step. The error is ErrBestLost if there is none of these.
func (w *Writer) ensureBestIsStored(step int64) error {
	_, err := w.FindBest(step)
	wasLost := errors.Is(err, ErrBestLost)
	if wasLost {
		err = w.rebuildBestFromCheckpoint(step)
	}
	if err != nil || w.remote == nil {
		return err
	}
	// The model is uploaded if the store lacks it, or if it had to be restored.
	steps, err := w.steps(bestName)
	if err != nil {
		return err
	}
	if slices.Contains(steps, step) && !wasLost {
		return nil
	}
	return w.remote.publish(bestName, step, keepAllModels)
}

// rebuildBestFromCheckpoint writes the best model of a step to the local folder, from the checkpoint of that step.
func (w *Writer) rebuildBestFromCheckpoint(step int64) error {
	path, err := w.find(checkpointsName, step)
	if err != nil {
		return err
	}
	if path == "" {
		return bestLost(w.Address(w.out), step)
	}
	return w.saveCheckpointAsBest(path, step)
}

// saveCheckpointAsBest stores the checkpoint at path as the best model of its step. The error is ErrBestLost if it cannot stand for one.
func (w *Writer) saveCheckpointAsBest(path string, step int64) error {
	manifest, files, err := checkpoint.Load(path)
	if errors.Is(err, checkpoint.ErrUnreadable) {
		return err
	}
	// A checkpoint without the scores of an evaluation (Metrics) cannot stand for a best model.
	if err != nil || manifest.Metrics == nil {
		return bestLost(w.Address(w.out), step)
	}
	// A best model is a checkpoint without the log's excerpt, the optimiser's state and the hashes of the images.
	delete(manifest.Extra, excerptKey)
	delete(files, OptimizerFile)
	delete(files, ImagesFile)
	return w.saveBest(&Contents{manifest, files})
}

// CheckDelivery returns ErrBestLost unless other commands would take the model that a result reports from the run at an address.
func CheckDelivery(ctx context.Context, address string, r *scoring.Result) error {
	if r.Best == nil { // The run has selected no model.
		return nil
	}
	steps, err := stepsAt(ctx, address, bestName)
	if err != nil {
		return err
	}
	step := int64(r.Best.Step)
	if !slices.Contains(steps, step) {
		return bestLost(address, step)
	}
	if newest := slices.Max(steps); newest != step {
		return fmt.Errorf("%w: other commands would take the model of step %d in %s, and not that of step %d. Delete the later one",
			ErrBestLost, newest, vfs.Join(address, bestName), step)
	}
	return nil
}

// dropBest deletes the best models of the selected steps from the local folder.
func (w *Writer) dropBest(selects func(step int64) bool) error {
	folders, err := stepFolders(Best(w.out))
	if err != nil {
		return err
	}
	for step, folder := range folders {
		if !selects(step) {
			continue
		}
		if err := disk.Discard(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("an earlier best model cannot be deleted: %w", err)
		}
	}
	return nil
}

// dropBest deletes the best models of the selected steps from the object store. The receiver is nil for an output on a disk.
func (store *remote) dropBest(selects func(step int64) bool) error {
	if store == nil {
		return nil
	}
	objects, err := store.List(store.ctx, bestName+"/")
	if err != nil {
		return err
	}
	objects = slices.DeleteFunc(objects, func(object string) bool {
		step, ok := stepOfObject(object)
		return !ok || !selects(step)
	})
	return store.Delete(store.ctx, manifestsFirst(objects)...)
}

// manifestsFirst orders objects for deletion. A checkpoint in a store counts as complete while it has its manifest, so that must go
// before any of its other files.
func manifestsFirst(objects []string) []string {
	var manifests, others []string
	for _, object := range objects {
		if path.Base(object) == manifestName {
			manifests = append(manifests, object)
		} else {
			others = append(others, object)
		}
	}
	return append(manifests, others...)
}

// listSteps lists the steps of the checkpoints or best models in a folder of the output, by their names alone. A checkpoint is whole once a
// disk lists its folder, or a bucket its manifest. A dir that is missing, or is no folder, has none.
func listSteps(ctx context.Context, out vfs.Folder, dir string) (steps []int64, err error) {
	entries, err := out.List(ctx, dir)
	onDisk := out.Store() == nil
	for _, e := range entries {
		// A disk lists the folder of each step, and a bucket lists every object below those folders.
		name, isManifest := strings.CutSuffix(e.Name, "/"+manifestName)
		if step, ok := checkpoint.StepOf(name); ok && (onDisk || isManifest) {
			steps = append(steps, step)
		}
	}
	if errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	return steps, err
}

// stepOfObject returns the step of the checkpoint to which an object belongs.
func stepOfObject(object string) (step int64, ok bool) {
	return checkpoint.StepOf(path.Base(path.Dir(object)))
}

// stepFolders returns the paths of the checkpoints in a folder by their steps. A missing folder has none.
func stepFolders(dir string) (map[int64]string, error) {
	entries, err := os.ReadDir(disk.Fresh(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	folders := map[int64]string{}
	for _, e := range entries {
		if step, ok := checkpoint.StepOf(e.Name()); ok {
			folders[step] = filepath.Join(dir, e.Name())
		}
	}
	return folders, nil
}
