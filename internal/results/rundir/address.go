package rundir

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// readAt reads a file of the output folder at an address, on a disk or in an object store.
func readAt(ctx context.Context, address, name string, read func(out string) error) error {
	if !bucket.Is(address) {
		return read(address)
	}
	return inStore(ctx, address, func(f *bucket.Folder, temp string) error {
		if err := f.Get(ctx, name, filepath.Join(temp, name)); err != nil {
			return err
		}
		return read(temp)
	})
}

// writeAt writes one.
func writeAt(ctx context.Context, address, name string, text []byte) error {
	if !bucket.Is(address) {
		return writeObject(filepath.Join(address, name), name, text)
	}
	return inStore(ctx, address, func(f *bucket.Folder, temp string) error {
		if err := writeAt(ctx, temp, name, text); err != nil {
			return err
		}
		return f.Put(ctx, name, filepath.Join(temp, name), "")
	})
}

func inStore(ctx context.Context, address string, do func(f *bucket.Folder, temp string) error) error {
	f, err := bucket.Open(ctx, address)
	if err != nil {
		return err
	}
	temp, err := scratch.NewFolder("")
	if err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(do(f, temp.Path), f.Close(), temp.Remove())
}

// FetchResult is ReadResult of a folder that may be in an object store.
func FetchResult(ctx context.Context, address string) (r *scoring.Result, err error) {
	err = readAt(ctx, address, resultName, func(out string) (err error) {
		r, err = ReadResult(out)
		return err
	})
	return r, err
}

// ReadSplit reads the stored split of the run at an address into v. The error is fs.ErrNotExist if there is none.
func ReadSplit(ctx context.Context, address string, v any) error {
	return readAt(ctx, address, splitName, func(out string) error {
		return readObject(filepath.Join(out, splitName), "split of the run", SplitFormat, v)
	})
}

// WriteReport stores the report of the run at an address, and returns the report's address.
func WriteReport(ctx context.Context, address string, page []byte) (string, error) {
	name := filepath.Base(ReportFile(""))
	return InFolder(address, name), writeAt(ctx, address, name, page)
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

// Absolute is a path as other processes can use it.
func Absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil && path != "" && !bucket.Is(path) {
		return whole
	}
	return path
}

// Discard deletes the folder of a run at an address. If it is interrupted, no checkpoint is left without the recipe that tells whose it is.
func Discard(ctx context.Context, address string) error {
	if !bucket.Is(address) {
		if err := disk.Discard(address); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return inStore(ctx, address, func(f *bucket.Folder, _ string) error {
		files, err := f.List(ctx, "")
		if err != nil {
			return err
		}
		return f.Delete(ctx, manifestsFirst(files)...)
	})
}

// Complete ends the pending stage of the run at an address, with the result of its refit, or nil if there was none.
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
