package rundir

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// The functions of this file that take an address work on a disk and in an object store alike. Those that take out need a local folder.

// readAt calls read with the path of a file of the output folder at an address, or with that of a temporary copy.
func readAt(ctx context.Context, address, name string, read func(file string) error) error {
	return vfs.With(ctx, address, func(out vfs.Folder) error { return out.Local(ctx, name, vfs.InTMPDIR, read) })
}

// writeAt writes a file of the output folder at an address.
func writeAt(ctx context.Context, address, name string, text []byte) error {
	return vfs.With(ctx, address, func(out vfs.Folder) error { return out.WriteFile(ctx, name, text) })
}

// FetchResult is ReadResult of a folder that may be in an object store.
func FetchResult(ctx context.Context, address string) (r *scoring.Result, err error) {
	err = readAt(ctx, address, resultName, func(file string) (err error) {
		r, err = ReadResult(filepath.Dir(file))
		return err
	})
	return r, err
}

// ReadSplit reads the stored split of the run at an address into v. The error is fs.ErrNotExist if there is none.
func ReadSplit(ctx context.Context, address string, v any) error {
	return readAt(ctx, address, splitName, func(file string) error {
		return readObject(file, "split of the run", SplitFormat, v)
	})
}

// WriteReport stores the report of the run at an address, and returns the report's address.
func WriteReport(ctx context.Context, address string, page []byte) (string, error) {
	name := filepath.Base(ReportFile(""))
	return vfs.Join(address, name), writeAt(ctx, address, name, page)
}

// RecipeFile is the file that WriteRecipe writes.
func RecipeFile(out string) string { return filepath.Join(out, recipeName) }

// FetchReport returns the report of the run at an address. A missing one is empty.
func FetchReport(ctx context.Context, address string) ([]byte, error) {
	return textAt(ctx, address, reportName)
}

// WriteSplit stores the split of a run.
func WriteSplit(out string, text []byte) error {
	if err := Make(out); err != nil {
		return err
	}
	return writeObject(filepath.Join(out, splitName), "split of the run", text)
}

// Discard deletes the folder of a run at an address. If it is interrupted, it leaves no checkpoint without the recipe that
// identifies its run.
func Discard(ctx context.Context, address string) error {
	return vfs.With(ctx, address, func(out vfs.Folder) error {
		store := out.Store()
		if store == nil { // The folder is on a disk, where a rename removes all of it at once.
			if err := disk.Discard(address); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		}
		files, err := store.List(ctx, "")
		if err != nil {
			return err
		}
		return store.Delete(ctx, manifestsFirst(files)...)
	})
}

// Complete rewrites the result of the run at an address, so that it no longer waits for a refit (Result.Pending), and returns it.
// refit is the result of the refit, or nil if there was none.
func Complete(ctx context.Context, address string, refit *scoring.Result) (*scoring.Result, error) {
	r, err := FetchResult(ctx, address)
	if err != nil {
		return nil, err
	}
	r.Pending, r.Refit = "", refit
	text, err := encodeResult(r)
	if err != nil {
		return nil, err
	}
	return r, writeAt(ctx, address, resultName, text)
}

// NewestStep returns the step of the newest checkpoint of the run at an address, or 0 if it has none.
func NewestStep(ctx context.Context, address string) (int64, error) {
	steps, err := stepsAt(ctx, address, checkpointsName)
	return slices.Max(append(steps, 0)), err
}
