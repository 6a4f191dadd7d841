package rundir

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// FindRecipe returns the recipe with which the run at an address began, on a disk or in an object store, or nil if there is no run.
// Standalone workers write recipe.yaml only at the end, and a crash can cut it off, so the manifests of the checkpoints count too. No weights are read.
//
// Only an object store that does not answer or refuses is an error. Whoever continues the run reports the files that cannot be read.
func FindRecipe(ctx context.Context, address string) (*recipe.Recipe, error) {
	r, err := findRecipe(bucket.ShareClients(ctx), address)
	if bucket.Is(address) {
		return r, err
	}
	return r, nil
}

// findRecipe is FindRecipe with all errors. It tries recipe.yaml, then the checkpoints and then the best models, the newest first.
func findRecipe(ctx context.Context, address string) (*recipe.Recipe, error) {
	text, err := textAt(ctx, address, recipeName)
	// The search ends at the first recipe, and at the first file that exists but cannot be read.
	if r := parseResolved(text); r != nil || err != nil {
		return r, err
	}
	var r *recipe.Recipe
	hasRecipe := func(m checkpoint.Manifest) bool {
		r = parseResolved([]byte(m.Recipe))
		return r != nil
	}
	for _, dir := range []string{checkpointsName, bestName} {
		if m, err := findManifest(ctx, address, dir, hasRecipe); m != nil || err != nil {
			return r, err
		}
	}
	return nil, nil
}

// NewestManifest returns the newest intact manifest among the checkpoints of the run at an address, or nil if there is none after
// step 0. No weights are read.
func NewestManifest(ctx context.Context, address string) (*checkpoint.Manifest, error) {
	return findManifest(bucket.ShareClients(ctx), address, checkpointsName, func(m checkpoint.Manifest) bool { return m.Step > 0 })
}

// findManifest returns the newest manifest that suits, in the subfolder dir of the output at an address, or nil.
func findManifest(ctx context.Context, address, dir string, suits func(checkpoint.Manifest) bool) (*checkpoint.Manifest, error) {
	steps, err := stepsAt(ctx, address, dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(steps)
	for _, step := range slices.Backward(steps) {
		text, err := textAt(ctx, address, path.Join(stepName(dir, step), manifestName))
		if err != nil {
			return nil, err
		}
		var m checkpoint.Manifest
		_ = json.Unmarshal(text, &m) // A missing or damaged manifest stays empty.
		if suits(m) {
			return &m, nil
		}
	}
	return nil, nil
}

// parseResolved parses a resolved recipe, which a run has written with all keys. It returns nil for any other text, such as a
// user's own recipe.yaml.
func parseResolved(text []byte) *recipe.Recipe {
	isResolved := false
	// ParseWith calls inspect to complete the recipe. It adds nothing, and only asks which keys the text has.
	inspect := func(_ *recipe.Recipe, hasKey func(string) bool) (recipe.Completion, error) {
		// These three keys stand for all: a run always writes them, and a user's own recipe is unlikely to state every one.
		isResolved = hasKey("optimizer.eps") && hasKey("data.synth.seed") && hasKey("engine.threads")
		return recipe.Completion{}, nil
	}
	r, err := recipe.ParseWith(inspect, recipeName, text, nil)
	if err != nil || !isResolved {
		return nil
	}
	return r
}

// textAt returns a file of the output folder at an address. A missing file is empty.
func textAt(ctx context.Context, address, name string) (text []byte, err error) {
	err = readAt(ctx, address, name, func(file string) (err error) {
		text, err = os.ReadFile(file)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// stepsAt lists the steps of the checkpoints in the subfolder dir of the output at an address.
func stepsAt(ctx context.Context, address, dir string) (steps []int64, err error) {
	err = vfs.With(ctx, address, func(out vfs.Folder) (err error) {
		steps, err = listSteps(ctx, out, dir)
		return err
	})
	return steps, err
}
