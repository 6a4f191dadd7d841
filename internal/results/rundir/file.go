package rundir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// File is a small file of the output that describes one step.
type File struct {
	Name string
	Text []byte
}

// NeighboursFile returns the file of an evaluation's sample neighbours.
func NeighboursFile(n *history.Neighbours) (File, error) {
	text, err := json.Marshal(neighboursJSON{n, neighboursFormat})
	return File{neighboursName, text}, err
}

// isForPeople reports whether a run can do without the file.
func (f File) isForPeople() bool {
	return f.Name == neighboursName || f.Name == analysisName || f.Name == predictionsName
}

// writeFile stores a file, unless the stored file describes a later step. At the end of a run it replaces that too, since the run
// may have been shortened.
func (w *Writer) writeFile(f File, p Progress) error {
	return w.replace(f, func(stored []byte) bool {
		return !p.Final && describedStep(stored) > describedStep(f.Text)
	})
}

// describedStep returns the step that a file names, or 0.
func describedStep(text []byte) int64 {
	var of struct{ Step int64 }
	_ = json.Unmarshal(text, &of) // a CSV file or a damaged file names no step
	return of.Step
}

// writeResult stores the result, unless another worker has stored the same result since this worker started. A refit may have
// completed the stored result meanwhile. w.earlierResult is the text of result.json from when this worker started.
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

// encodeResult returns the text of result.json. It first sets r.Finished and r.Format.
func encodeResult(r *scoring.Result) ([]byte, error) {
	r.Finished, r.Format = r.Pending == "", resultFormat
	text, err := json.MarshalIndent(r, "", "  ")
	return append(text, '\n'), err
}

// replace stores a file, unless the stored file is equal or stays returns true for it.
func (w *Writer) replace(f File, stays func(stored []byte) bool) (err error) {
	// In an object store (w.remote), the write is conditional on the version that was read, and is repeated if another writer was faster.
	for range writeTries {
		stored, version, readErr := w.read(f.Name)
		if readErr != nil {
			return readErr
		}
		if string(stored) == string(f.Text) || stays(stored) {
			return nil
		}
		if w.remote == nil {
			return writeObject(filepath.Join(w.out, f.Name), f.Name, f.Text)
		}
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
	if name == logName {
		path = currentLog(path)
	}
	text, err = os.ReadFile(disk.Fresh(path))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return text, "", err
}
