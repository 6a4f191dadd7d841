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
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// The name of an Amendment's file in the folder of its checkpoint, and the newest format that this version reads. An amendment
// has the settings that a model was given after its checkpoint was written, such as its threshold for "unknown".
const (
	amendmentName   = "amendment.json"
	amendmentFormat = 1
)

// DeliveredAmendment returns the amendment of the model that other commands take from the run at an address. It returns nil if
// there is none, or if it cannot be read; those commands report that error.
func DeliveredAmendment(ctx context.Context, out string) *scoring.Amendment {
	if !hasAmendment(ctx, out) { // checked first, because FindCheckpoint fetches and hashes the tensors
		return nil
	}
	found, err := FindCheckpoint(out)
	if err != nil {
		return nil
	}
	address, err := CheckpointAddress(ctx, out, found)
	if err != nil {
		return nil
	}
	a, _ := ReadAmendment(ctx, address)
	return a
}

// hasAmendment reports whether any checkpoint of the run at an address has an Amendment.
func hasAmendment(ctx context.Context, out string) bool {
	folder, err := vfs.Open(ctx, out)
	if err != nil {
		return false
	}
	defer folder.Close()
	glob, err := folder.Globber(ctx)
	if err != nil {
		return false
	}
	return slices.ContainsFunc([]string{path.Join(refitName, bestName), bestName, checkpointsName}, func(dir string) bool {
		return len(glob(path.Join(dir, "*", amendmentName))) > 0
	})
}

// RunOf returns the address of the run that owns the checkpoint at an address, directly or through its refit. It returns "" if
// the checkpoint lies in no run's folder.
func RunOf(address string) string {
	address = filepath.ToSlash(vfs.Abs(address))
	at := inRun.FindStringIndex(address)
	if at == nil {
		return ""
	}
	return address[:at[0]]
}

// PartOf returns the end of an address that names a part of a run, such as /refit/best or /checkpoints/step-00000010. It is empty for
// the folder of a run, and for any other model.
func PartOf(address string) string {
	return partOfRun.FindString(strings.TrimSuffix(filepath.ToSlash(vfs.Abs(address)), "/"))
}

// partOfRun matches the end of an address in three steps, each of which is optional: /refit, then /best or /checkpoints, and after
// one of these two /step-N.
var partOfRun = regexp.MustCompile("(/" + refitName + ")?(/(" + bestName + "|" + checkpointsName + ")(/step-[0-9]+)?)?$")

// inRun matches the end of the address of a checkpoint or best model, of a run or of its refit. What precedes it is the run's folder.
var inRun = regexp.MustCompile("(/" + refitName + ")?/(" + bestName + "|" + checkpointsName + ")/[^/]+/?$")

// CopyAmendment gives the local copy of a checkpoint from an object store the amendment a of the original, which may be nil.
// Search indexes and the Python package know the model by that copy.
func CopyAmendment(ctx context.Context, local string, a *scoring.Amendment) {
	old, err := ReadAmendment(ctx, local)
	if err == nil && reflect.DeepEqual(old, a) {
		return
	}
	// Errors are ignored, because a user who cannot write the cache still gets the bucket's amendment.
	if a == nil {
		_ = os.Remove(filepath.Join(local, amendmentName))
		return
	}
	_ = WriteAmendment(ctx, local, *a)
}

// CheckpointAddress returns the address of the original of a checkpoint. name is what FindCheckpoint was given, such as the address of
// a run, and local is the path that it has returned. For an object store, that path is a copy.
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
	// The local copy lies below store.Copies() at the same relative path as the checkpoint in the store.
	address := store.Address(bucket.Name(local, store.Copies()))
	return address, store.Close()
}

// ReadAmendment returns the amendment of the checkpoint at an address, or nil if it has none.
func ReadAmendment(ctx context.Context, address string) (*scoring.Amendment, error) {
	a := new(scoring.Amendment)
	err := readAt(ctx, address, amendmentName, func(file string) error {
		return readObject(file, "stored threshold (delete the file to use that of training)", amendmentFormat, a)
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return a, nil
}

// WriteAmendment stores the amendment of the checkpoint at an address.
func WriteAmendment(ctx context.Context, address string, a scoring.Amendment) error {
	a.Format = amendmentFormat
	text, err := json.MarshalIndent(a, "", "  ")
	if err != nil {
		return err
	}
	return writeAt(ctx, address, amendmentName, append(text, '\n'))
}
