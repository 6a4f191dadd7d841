package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Fetch copies everything below an address in an object store to the folder to, and returns the folders of the runs in it.
// Each is the rest of its path after to, such as "/seed-1", or "" if to itself is the run.
func Fetch(ctx context.Context, address, to string) (runs []string, err error) {
	from, err := bucket.Open(ctx, address)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	return FetchWith(ctx, address, to, func(copied string) error { return rundir.Copy(ctx, from, copied) })
}

// FetchWith is Fetch with a function that copies what is below the address to a new folder.
func FetchWith(ctx context.Context, address, to string, copyTo func(folder string) error) (runs []string, err error) {
	to = filepath.Clean(to)
	if err := rundir.Make(filepath.Dir(to)); err != nil {
		return nil, err
	}
	// The copy is made in a temporary folder beside to, so that to appears only when it is complete.
	temp, err := os.MkdirTemp(filepath.Dir(to), ".fetching-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	copied := filepath.Join(temp, "copy")
	if err := copyTo(copied); err != nil {
		return nil, err
	}
	if runs, err = completeRuns(ctx, copied); err != nil {
		// The error names the address in place of the temporary folder.
		return nil, errors.New(strings.ReplaceAll(err.Error(), copied, address))
	}
	if len(runs) == 0 {
		return nil, usererror.Mark(fmt.Errorf("%s holds no run, or one that has no checkpoint yet", address))
	}
	if err := syscall.Rename(copied, to); err != nil { // unlike os.Rename, syscall.Rename replaces an empty folder
		return nil, fmt.Errorf("moving the copy to %s: %w", to, err)
	}
	return runs, disk.Sync(filepath.Dir(to))
}

// completeRuns gives each run in a folder the recipe file and the report that a local run has, and lists the runs' folders.
// A twin without mixup gets no report of its own, since the report of its run covers it.
func completeRuns(ctx context.Context, folder string) (runs []string, err error) {
	err = filepath.WalkDir(folder, func(out string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && out == folder { // there was nothing to copy
			return nil
		}
		if err != nil || !d.IsDir() || !rundir.Holds(out) {
			return err
		}
		// out is the output folder of a run. The folder of its twin, if it has one, lies inside it.
		twinAndRun := slices.DeleteFunc([]string{rundir.Twin(out), out}, func(dir string) bool { return !rundir.Holds(dir) })
		for _, dir := range twinAndRun {
			if err := ensureRecipeFile(dir); err != nil {
				return err
			}
		}
		if _, _, err := WriteOwn(ctx, nil, out, twinAndRun); err != nil { // WriteOwn writes the report of out.
			return err
		}
		runs = append(runs, strings.TrimPrefix(out, folder))
		return fs.SkipDir
	})
	return runs, err
}

// ensureRecipeFile writes the recipe file of a run if it is missing. On a cluster, only the checkpoints have the recipe.
func ensureRecipeFile(out string) error {
	if _, err := rundir.ReadRecipe(out); !errors.Is(err, fs.ErrNotExist) {
		return err // The error is nil if the file is there and can be read.
	}
	r, err := rundir.StoredRecipe(out)
	if err != nil {
		return err
	}
	return rundir.WriteRecipe(out, r)
}
