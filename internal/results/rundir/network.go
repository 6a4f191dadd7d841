package rundir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// A run's output folder RUN has its checkpoints in three places. Each checkpoint is a folder STEP, such as step-00000100.
//
//	RUN/checkpoints/STEP    the states from which training resumes: Checkpoints(RUN), or checkpointsName
//	RUN/best/STEP           the best model: Best(RUN), or bestName
//	RUN/refit/...           the output folder of the refit, with the same subfolders: Refit(RUN), or refitName

// ModelFile is the file of a checkpoint that has the network.
const ModelFile = "model"

// IsUnavailable reports whether an error says that a checkpoint or its store cannot be read now. That shows neither that the
// checkpoint is missing nor that it is damaged, so no caller may go on with another model or without one.
func IsUnavailable(err error) bool {
	return errors.Is(err, checkpoint.ErrUnreadable) || errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused)
}

// FindCheckpoint returns the checkpoint that a folder stands for: the folder itself, or the newest checkpoint in it. For a run's
// output folder it is the refitted model, the best model, or else the newest checkpoint. It never falls back to an older
// checkpoint if that one is damaged. For an address in an object store it returns the path of a local copy.
func FindCheckpoint(folder string) (local string, err error) {
	if bucket.Is(folder) {
		return fetchCheckpoint(folder)
	}
	// In a working directory that may not be entered, the name of a published model gives this error too. So it is not ErrUnreadable.
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrPermission) {
		return "", err
	}
	// Hash succeeds only if the folder is itself a checkpoint.
	switch _, err := checkpoint.Hash(folder); {
	case err == nil:
		return folder, nil
	case IsUnavailable(err):
		return "", err
	}
	return firstCheckpointIn(folder, []string{folder, Best(Refit(folder)), Best(folder), Checkpoints(folder)}, checkpoint.FindCached)
}

// fetchCheckpoint is FindCheckpoint for an object store. An address that ends in the folder of a step restricts it to that step.
func fetchCheckpoint(address string) (local string, err error) {
	ctx, folder := context.Background(), address
	first, last := int64(0), int64(math.MaxInt64) // the range of steps that may be fetched
	parent, name := path.Split(strings.TrimRight(address, "/"))
	if step, ok := checkpoint.StepOf(name); ok {
		folder, first, last = parent, step, step
	}
	store, err := bucket.Open(ctx, folder)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	dirs := []string{"", path.Join(refitName, bestName), bestName, checkpointsName} // as in FindCheckpoint; "" is the folder itself
	return firstCheckpointIn(address, dirs, func(dir string) (string, []checkpoint.Skipped, error) {
		// Copies is the local folder that caches the store's objects.
		return checkpoint.Fetch(ctx, store, dir, store.Copies(), first, last)
	})
}

// firstCheckpointIn returns the newest checkpoint in the first of dirs that has one. asked is the folder's name in errors. newest
// returns the newest intact checkpoint of one folder, and the damaged ones that it has skipped. Any of those is an error here.
func firstCheckpointIn(asked string, dirs []string, newest func(dir string) (string, []checkpoint.Skipped, error)) (string, error) {
	for _, dir := range dirs {
		found, skipped, err := newest(dir)
		if len(skipped) > 0 {
			return "", fmt.Errorf("%w; give another checkpoint", skipped[0].Reason)
		}
		hasNone := errors.Is(err, checkpoint.ErrNone) || found == "" && err == nil // Find says so in one way, Fetch in the other.
		if !hasNone {
			return found, err
		}
	}
	return "", fmt.Errorf("%s holds no checkpoint; give the folder of a run, of its checkpoints or of one checkpoint", asked)
}

// Checkpoint opens the checkpoint that a folder stands for, see FindCheckpoint, and verifies it. Its recipe is read by recipe.ParseStored.
func Checkpoint(folder string) (path string, m checkpoint.Manifest, r *recipe.Recipe, err error) {
	if path, err = FindCheckpoint(folder); err != nil {
		return "", m, nil, err
	}
	if m, err = checkpoint.VerifyCached(path); err != nil {
		return "", m, nil, err
	}
	r, err = recipe.ParseStored("recipe in checkpoint "+path, []byte(m.Recipe))
	return path, m, r, err
}

// StoredRecipe returns the recipe of the run in an output folder from the run's own checkpoints. Only if none of them can be read
// does it try out itself, which gives the refit's recipe if there is a refit. If no place gives a recipe, the error is that of out.
func StoredRecipe(out string) (r *recipe.Recipe, err error) {
	for _, folder := range []string{vfs.Join(out, bestName), vfs.Join(out, checkpointsName), out} {
		if _, _, r, err = Checkpoint(folder); err == nil {
			break
		}
	}
	return r, err
}

// BeforeRefit takes a name that stands for a refitted model, and returns the name of the model that was tested before the refit.
// Any other name is returned unchanged. For every error, IsUnavailable holds.
func BeforeRefit(name string) (string, error) {
	if bucket.Is(name) {
		return beforeRefitInStore(name)
	}
	return beforeRefitOnDisk(name)
}

// beforeRefitInStore is BeforeRefit for an object store. The name is replaced if its run has both a refit and a best model.
func beforeRefitInStore(name string) (string, error) {
	runFolder := inRefit.ReplaceAllString(name, "")
	for _, subfolder := range []string{refitName, bestName} {
		_, err := FindCheckpoint(vfs.Join(runFolder, subfolder))
		if IsUnavailable(err) {
			return "", err
		}
		if err != nil {
			return name, nil
		}
	}
	return vfs.Join(runFolder, bestName), nil
}

// beforeRefitOnDisk is BeforeRefit for a disk. The name is replaced if the checkpoint that it stands for lies in a refit.
func beforeRefitOnDisk(name string) (string, error) {
	found, err := FindCheckpoint(name) // found is empty after an error
	if IsUnavailable(err) {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(found)
	isRefitted := found != "" && err == nil && inRefit.MatchString(vfs.Abs(resolved))
	if !isRefitted {
		return name, nil
	}
	// resolved is like RUN/refit/best/STEP, and the tested model is RUN/best.
	tested := Best(filepath.Join(resolved, "..", "..", ".."))
	entries, err := contents(tested)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("the folder %s %w: %w", tested, checkpoint.ErrUnreadable, err)
	}
	if len(entries) == 0 {
		return name, nil
	}
	return tested, nil
}

// inRefit matches the end of an address from the refit's folder on, such as /refit, /refit/best or /refit/checkpoints/STEP.
var inRefit = regexp.MustCompile("/" + refitName + "(/(" + bestName + "|" + checkpointsName + ")(/[^/]+)?)?/?$")
