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
// has the settings that a model was given after its checkpoint was written, such as the similarity below which a search
// answers "unknown". It is a file of its own, so that the checkpoint stays as it is.
const (
	amendmentName   = "amendment.json"
	amendmentFormat = 1
)

// DeliveredAmendment returns the amendment of the model that other commands take from the run at the address out: the refitted model,
// the best model, or else the newest checkpoint (FindCheckpoint).
// It returns nil if there is none, or if it cannot be read; those commands report that error.
func DeliveredAmendment(ctx context.Context, out string) *scoring.Amendment {
	if !hasAmendment(ctx, out) { // checked first, because FindCheckpoint fetches and hashes the tensors
		return nil
	}
	localPath, err := FindCheckpoint(out)
	if err != nil {
		return nil
	}
	address, err := CheckpointAddress(ctx, out, localPath)
	if err != nil {
		return nil
	}
	a, _ := ReadAmendment(ctx, address)
	return a
}

// hasAmendment reports whether any checkpoint of the run at an address has an Amendment. An error counts as no.
func hasAmendment(ctx context.Context, out string) bool {
	folder, err := vfs.Open(ctx, out)
	if err != nil {
		return false
	}
	defer folder.Close()
	// glob finds the files that match a pattern. For a bucket, all patterns share one listing. The * below is a checkpoint's folder.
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
	suffixRange := checkpointSuffix.FindStringIndex(address)
	if suffixRange == nil {
		return ""
	}
	return address[:suffixRange[0]]
}

// PartOf returns the end of an address that names a part of a run, such as /refit/best or /checkpoints/step-00000010. It is empty for
// the folder of a run, and for any other model.
func PartOf(address string) string {
	return runPartSuffix.FindString(strings.TrimSuffix(filepath.ToSlash(vfs.Abs(address)), "/"))
}

// runPartSuffix matches the end of an address in three steps, each of which is optional: /refit, then /best or /checkpoints, and after
// one of these two /step-N. It always matches, if only the empty end.
var runPartSuffix = regexp.MustCompile("(/" + refitName + ")?(/(" + bestName + "|" + checkpointsName + ")(/step-[0-9]+)?)?$")

// checkpointSuffix matches the end of the address of one checkpoint of a run or of its refit, such as /best/step-00000010. Unlike in
// runPartSuffix, the checkpoint's own folder must be there. What precedes the match is the run's folder.
var checkpointSuffix = regexp.MustCompile("(/" + refitName + ")?/(" + bestName + "|" + checkpointsName + ")/[^/]+/?$")

// CopyAmendment keeps the cached copy of a checkpoint from an object store up to date. local is the copy's folder, and a the amendment
// of the original. If a is nil, the copy loses its amendment. Search indexes and the Python package know the model by that copy.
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

// CheckpointAddress returns the address of the original of a checkpoint. requested is what FindCheckpoint was given, such as the
// address of a run, and local is the path that it has returned. For an object store, that path is a copy.
func CheckpointAddress(ctx context.Context, requested, local string) (string, error) {
	if !bucket.Is(requested) {
		return local, nil
	}
	if _, isCheckpoint := checkpoint.StepOf(path.Base(requested)); isCheckpoint { // The address ends in step-N, so it is the checkpoint's.
		return requested, nil
	}
	store, err := bucket.Open(ctx, requested)
	if err != nil {
		return "", err
	}
	// The local copy lies below store.Copies() at the same relative path as the checkpoint in the store. bucket.Name returns that path.
	address := store.Address(bucket.Name(local, store.Copies()))
	return address, store.Close()
}

// ReadAmendment returns the amendment of the checkpoint at an address, or nil if it has none.
func ReadAmendment(ctx context.Context, address string) (*scoring.Amendment, error) {
	a := new(scoring.Amendment)
	// readAt passes the file's local path, or that of a temporary copy. The text given to readObject names the file in its errors.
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
