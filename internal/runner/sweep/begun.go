package sweep

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// This file decides the recipes of a row's runs, some of which may have begun under an earlier command.
//
//   - A run that has begun keeps its stored recipe.
//   - If that differs from the recipe of a new run, as after a change of the defaults, the row's new seeds copy it.
//   - A row without such a run is resolved afresh, except for its precision (hasBegunInF32).
//
// So no recipe depends on how far the command had come before an interruption, or on what its other tasks have begun.
//
// The receiver o is the sweep. The parameter mirror is the local copy of the sweep's folder if that is in an object store, and nil
// otherwise. Its method Address returns where a local folder is really kept, also for nil. Row.Kept lists the keys whose stored values a
// row keeps.

const precisionKey = "engine.precision"

// hasBegunInF32 reports whether a row keeps f32 although a new run would not take it, as after an upgrade or on another machine. The new
// rows then take f32 too, so that the rows differ only by the grid.
func hasBegunInF32(rows []*report.Row) bool {
	return slices.ContainsFunc(rows, func(row *report.Row) bool {
		return slices.Contains(row.Kept, precisionKey) && row.Runs[0].Recipe.Engine.Precision == "f32"
	})
}

// storedRecipe returns the stored recipe of the run in a folder below Out, or nil.
func (o Grid) storedRecipe(ctx context.Context, folder string, mirror *rundir.Mirror) (*recipe.Recipe, error) {
	// The runs of a submitted sweep lie in a cluster. The caller has put their stored recipes into Elsewhere.
	if o.Purpose == job.Submit {
		return o.Elsewhere[folder], nil
	}
	out := filepath.Join(o.Out, folder)
	if !rundir.Holds(out) { // No run was begun there.
		return nil, nil
	}
	return rundir.FindRecipe(ctx, mirror.Address(out))
}

// seedRun is a run of a row while its recipe is decided.
type seedRun struct {
	job.Resolved // the request with its resolved Recipe; it also provides Differs and SayKept
	seed         uint64
	folder       string         // the name of the run's folder, below that of the sweep
	storedRecipe *recipe.Recipe // nil if the run has not begun
	refusal      error          // why the command cannot continue the stored run
}

// folderOf returns where this process looks for a run: below OutOfJobs for a submitted sweep, and otherwise below Out.
func (o Grid) folderOf(r *seedRun) string {
	return vfs.Join(cmp.Or(o.OutOfJobs, o.Out), r.folder)
}

// resolveSeeds returns the runs of one row, one for each seed, with their recipes. The row is the recipe file path at a point of the grid.
func (o Grid) resolveSeeds(ctx context.Context, path string, point []report.Setting, mirror *rundir.Mirror) (_ []seedRun, err error) {
	recipeName := o.requestAt(path, point).Stated(ctx).Name // Stated reads only the files and the overrides.
	runs := make([]seedRun, o.Seeds)
	var reference *seedRun // the first run whose recipe differs from a new run's; the other seeds copy it
	// The runs that have begun are resolved first, because the reference may be any of them.
	for i := range runs {
		r := &runs[i]
		r.seed = uint64(i + 1)
		r.folder = folderName(recipeName, settingsOf(point), r.seed)
		r.storedRecipe, err = o.storedRecipe(ctx, r.folder, mirror)
		if err != nil {
			return nil, err
		}
		if r.storedRecipe == nil {
			continue
		}
		r.Resolved, r.refusal = o.resolveSeed(ctx, path, point, r, mirror)
		// Differs says that the stored run keeps other values than a new run would have.
		if reference == nil && r.refusal == nil && r.Differs {
			reference = r
			reference.SayKept(mirror.Address(o.folderOf(r))) // This tells the user which settings the run keeps.
		}
	}
	for i := range runs {
		r := &runs[i]
		// A run that has begun keeps its own recipe if the command can continue it. Any other run copies the reference, if there is one.
		hasBegun := r.storedRecipe != nil
		if hasBegun && r.refusal == nil {
			continue
		}
		switch {
		case reference != nil:
			err = r.copyRecipeOf(reference)
		case hasBegun:
			err = r.refusal
		default:
			r.Resolved, err = o.resolveSeed(ctx, path, point, r, mirror)
		}
		if err != nil {
			return nil, err
		}
	}
	return runs, ctx.Err()
}

// resolveSeed returns the recipe of a run, whatever the other seeds of its row have.
func (o Grid) resolveSeed(ctx context.Context, path string, point []report.Setting, r *seedRun, mirror *rundir.Mirror) (job.Resolved, error) {
	if err := ctx.Err(); err != nil {
		return job.Resolved{}, err
	}
	request := o.requestAt(path, point)
	request.Set = append(request.Set, "compare=none", fmt.Sprint("seed=", r.seed)) // A sweep compares rows, so no run has a twin without mixup.
	// defaults are the overrides that a built-in sweep gives a new run, perhaps with batch.shards=1. The user's overrides take precedence.
	defaults, err := o.withShards(ctx, request, point, mirror)
	if err != nil {
		return job.Resolved{}, err
	}
	// A new run follows a row that has begun in f32, unless the user has chosen a precision. keepsF32 is the result of
	// hasBegunInF32, and Chosen has the values that the user's own files and overrides state.
	if o.keepsF32 && r.storedRecipe == nil && request.Chosen(ctx)[precisionKey] == "" {
		defaults = append(slices.Clone(defaults), precisionKey+"=f32")
	}
	resolved, err := job.ResolveStored(ctx, request, defaults, r.storedRecipe, o.folderOf(r))
	if err != nil {
		return resolved, err
	}
	// CheckOmitted refuses a command that omits a setting with which the user began the run.
	return resolved, job.CheckOmitted(ctx, request, defaults, resolved, o.folderOf(r), mirror)
}

// copyRecipeOf gives a run the recipe of another seed. A run that has begun must have that recipe already. Such a run gets here
// only if it has a refusal, which is returned if its stored recipe differs in a key that decides the run.
func (r *seedRun) copyRecipeOf(reference *seedRun) error {
	copied := reference.Recipe.WithSeed(r.seed)
	if r.storedRecipe != nil && len(copied.Changes(r.storedRecipe)) > 0 {
		return r.refusal
	}
	r.Resolved = reference.Resolved
	r.Recipe = copied
	return nil
}
