package rundir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/run"
)

// File is a small file of the output that describes one step. Several workers may write it, so the Writer first reads the stored
// file, and keeps that if it is the newer one.
type File struct {
	Name string // the name in the output folder
	Text []byte // the contents, as JSON or CSV
}

// NeighboursFile returns the file of an evaluation's sample neighbours.
func NeighboursFile(n *history.Neighbours) (File, error) {
	text, err := json.Marshal(neighboursJSON{n, neighboursFormat}) // The format is the version of the file.
	return File{neighboursName, text}, err
}

// isDispensable reports whether a run can do without the file, since it only serves people: the sample neighbours, the analysis of
// errors and the predictions.
func (f File) isDispensable() bool {
	return f.Name == neighboursName || f.Name == analysisName || f.Name == predictionsName
}

// writeFile stores a file, unless the stored file describes a later step. At the end of a run (p.Final) it replaces that too,
// since the run may have been shortened.
func (w *Writer) writeFile(f File, p Progress) error {
	return w.replace(f, func(stored []byte) bool {
		return !p.Final && describedStep(stored) > describedStep(f.Text)
	})
}

// describedStep returns the key "step" of a file's JSON, or 0.
func describedStep(text []byte) int64 {
	var of struct{ Step int64 }
	_ = json.Unmarshal(text, &of) // a CSV file or a damaged file names no step
	return of.Step
}

// writeResult stores the result, unless another worker has stored one for the same model since this worker started. That one stays,
// because a refit may have completed it meanwhile. w.earlierResult is the text of result.json from when this worker started.
// writeResult changes r, through keepTimings and encodeResult.
func (w *Writer) writeResult(r *scoring.Result) error {
	w.keepTimings(r)
	text, err := encodeResult(r)
	if err != nil {
		return err
	}
	return w.replace(File{resultName, text}, func(stored []byte) bool {
		storedMeanwhile := string(stored) != w.earlierResult
		var other scoring.Result
		return storedMeanwhile && json.Unmarshal(stored, &other) == nil && sameModel(&other, r)
	})
}

// noResult stands for the step of a result that is missing or damaged. No run passes it.
const noResult run.Step = math.MaxInt64

// stepOfResult returns the number of steps in the text of a result, or noResult.
func stepOfResult(text []byte) run.Step {
	var r scoring.Result
	if json.Unmarshal(text, &r) != nil {
		return noResult
	}
	return r.Steps
}

// dropOutdatedResult deletes the result of a finished run once that is extended, and has reached a later step. It precedes every write
// of such a step, so that the folder does not pass for that of a finished run wherever the workers are killed. It must be called
// inside withLog.
func (w *Writer) dropOutdatedResult(reached run.Step) error {
	if reached <= w.resultStep {
		return nil
	}
	text, _, err := w.read(resultName) // Other workers may have finished the longer run meanwhile.
	storedStep := stepOfResult(text)
	if err == nil && reached > storedStep {
		storedStep = noResult
		err = w.deleteResult()
	}
	if err != nil {
		return fmt.Errorf("the result of the shorter run cannot be removed: %w", err)
	}
	w.resultStep = storedStep
	return nil
}

// deleteResult deletes the result from the output. A missing one is no error.
func (w *Writer) deleteResult() error {
	if w.remote != nil {
		return w.remote.Delete(w.remote.ctx, resultName)
	}
	if err := os.Remove(ResultFile(w.out)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return disk.Sync(w.out)
}

// sameModel reports whether two results are of the same weights after the same number of steps.
func sameModel(a, b *scoring.Result) bool {
	return a.Steps == b.Steps && a.ParameterHash == b.ParameterHash
}

// keepTimings copies the training's timings from the earlier result, for a finished run that was only tested again.
func (w *Writer) keepTimings(r *scoring.Result) {
	var earlier scoring.Result
	if json.Unmarshal([]byte(w.earlierResult), &earlier) != nil || !sameModel(&earlier, r) {
		return
	}
	r.ImagesPerSecond, r.TrainSeconds = earlier.ImagesPerSecond, earlier.TrainSeconds
	r.PhaseSeconds, r.WaitSeconds = earlier.PhaseSeconds, earlier.WaitSeconds
	r.World, r.Generations = earlier.World, earlier.Generations
}

// encodeResult returns the text of result.json. It first sets r.Format, and r.Finished unless a stage, such as the refit, is pending.
func encodeResult(r *scoring.Result) ([]byte, error) {
	r.Finished, r.Format = r.Pending == "", resultFormat
	text, err := json.MarshalIndent(r, "", "  ")
	return append(text, '\n'), err
}

// replace stores a file, unless the stored file is equal or keepsStored returns true for it. A missing file counts as empty.
func (w *Writer) replace(f File, keepsStored func(stored []byte) bool) (err error) {
	// In an object store (w.remote), the write is conditional on the version that was read, and is repeated if another writer was faster.
	for range writeTries {
		stored, version, readErr := w.read(f.Name)
		if readErr != nil {
			return readErr
		}
		if string(stored) == string(f.Text) || keepsStored(stored) {
			return nil
		}
		if w.remote == nil {
			// On a disk, the file is replaced atomically, but without a condition. The second argument names the file in errors.
			return writeObject(filepath.Join(w.out, f.Name), f.Name, f.Text)
		}
		// With uploadCtx, the bytes that are sent count as progress.
		err = w.remote.WriteIf(w.remote.uploadCtx, f.Name, f.Text, version)
		if !errors.Is(err, bucket.ErrChanged) {
			break
		}
	}
	return err
}

// read returns a file of the output, which is empty if it is missing, and its version in an object store.
func (w *Writer) read(name string) (text []byte, version string, err error) {
	if w.remote != nil {
		return w.remote.read(name)
	}
	path := filepath.Join(w.out, name)
	// While another writer replaces the step log, its lines are in a file of another name.
	if name == journalFileName {
		path = currentLog(path)
	}
	text, err = os.ReadFile(disk.Fresh(path)) // Fresh bypasses the caches of an NFS client.
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return text, "", err
}
