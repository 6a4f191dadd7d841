package rundir

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// The file of an Amendment, in the folder of its checkpoint, and the newest format of it that this version reads.
const (
	amendmentName   = "amendment.json"
	amendmentFormat = 1
)

// Amendment has the settings that a model was given after its checkpoint was written. It lies beside the manifest, which never changes:
// runs that began from the checkpoint know it by the manifest's hash.
type Amendment struct {
	Format int `json:"format"`
	// Threshold is that for "unknown"; nil for none.
	Threshold *float64 `json:"threshold"`
	// OfRun is the threshold that the run has last asked for. Threshold differs from it after a calibration on other queries.
	OfRun *float64 `json:"threshold_of_run"`
	// Recall takes the place of the recipe's eval.recall, unless it is empty.
	Recall []int `json:"recall,omitempty"`
}

// IsCalibrated reports whether the threshold was stored after training.
func (a Amendment) IsCalibrated() bool { return !reflect.DeepEqual(a.Threshold, a.OfRun) }

// CalibratedThreshold returns the threshold that was stored after training for the model of the run in a local folder. It is nil if there
// is none, or if it cannot be read, which the commands that use the model report.
func CalibratedThreshold(ctx context.Context, out string) *float64 {
	if !hasAmendment(out) { // FindCheckpoint hashes the tensors
		return nil
	}
	found, err := FindCheckpoint(out)
	if err != nil {
		return nil
	}
	a, err := ReadAmendment(ctx, found)
	if err != nil || a == nil || !a.IsCalibrated() {
		return nil
	}
	return a.Threshold
}

// hasAmendment reports whether any checkpoint of the run in a local folder has an Amendment.
func hasAmendment(out string) bool {
	return slices.ContainsFunc([]string{Best(Refit(out)), Best(out), Checkpoints(out)}, func(folder string) bool {
		found, _ := fs.Glob(os.DirFS(folder), "*/"+amendmentName) // the pattern is valid
		return len(found) > 0
	})
}

// CheckpointAddress returns the address of the checkpoint that FindCheckpoint has found for a name at a local path.
func CheckpointAddress(ctx context.Context, name, local string) (string, error) {
	if !bucket.Is(name) {
		return local, nil
	}
	if _, isCheckpoint := checkpoint.StepOf(path.Base(name)); isCheckpoint {
		return name, nil
	}
	store, err := bucket.Open(ctx, name)
	if err != nil {
		return "", err
	}
	address := store.Address(bucket.Name(local, store.Copies()))
	return address, store.Close()
}

// ReadAmendment returns that of the checkpoint at an address, or nil if it has none.
func ReadAmendment(ctx context.Context, address string) (*Amendment, error) {
	a := new(Amendment)
	err := readAt(ctx, address, amendmentName, func(folder string) error {
		return readObject(filepath.Join(folder, amendmentName), "stored threshold (delete the file to use that of training)", amendmentFormat, a)
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return a, nil
}

// WriteAmendment stores that of the checkpoint at an address.
func WriteAmendment(ctx context.Context, address string, a Amendment) error {
	a.Format = amendmentFormat
	text, err := json.MarshalIndent(a, "", "  ")
	if err != nil {
		return err
	}
	return writeAt(ctx, address, amendmentName, append(text, '\n'))
}
