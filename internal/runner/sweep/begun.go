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

// A run that has begun keeps its stored recipe. If that differs from the recipe of a new run, as after a change of the defaults, the row's
// new seeds copy it. A row without such a run is resolved afresh, except for its precision. So no recipe depends on what a command has
// trained before an interruption, or on what its other tasks have begun.
//
// The parameter stored mirrors the sweep's folder if that is in an object store, and is nil otherwise. Its method Address returns where
// a local folder is really kept. Row.Kept lists the keys whose stored values a row keeps.

const precisionKey = "engine.precision"

// hasBegunInF32 reports whether a row keeps f32 although a new run would not take it, as after an upgrade or on another machine. The new
// rows then take f32 too, so that the rows differ only by the grid.
func hasBegunInF32(rows []*report.Row) bool {
	return slices.ContainsFunc(rows, func(row *report.Row) bool {
		return slices.Contains(row.Kept, precisionKey) && row.Runs[0].Recipe.Engine.Precision == "f32"
	})
}

// storedRecipe returns the stored recipe of the run in a folder below Out, or nil.
func (o Grid) storedRecipe(ctx context.Context, folder string, stored *rundir.Mirror) (*recipe.Recipe, error) {
	if o.Purpose == job.Submit {
		return o.Elsewhere[folder], nil
	}
	out := filepath.Join(o.Out, folder)
	if !rundir.Holds(out) {
		return nil, nil
	}
	return rundir.FindRecipe(ctx, stored.Address(out))
}

// seedRun is a run of a row while its recipe is decided.
type seedRun struct {
	job.Resolved
	seed         uint64
	folder       string
	storedRecipe *recipe.Recipe // nil if the run has not begun
	refusal      error          // why the command cannot continue the stored run
}

// folderOf returns where this process looks for a run.
func (o Grid) folderOf(r *seedRun) string {
	return vfs.Join(cmp.Or(o.OutOfJobs, o.Out), r.folder)
}

// resolveSeeds returns the recipe of a file at a point of the grid for every seed.
func (o Grid) resolveSeeds(ctx context.Context, path string, point []report.Setting, stored *rundir.Mirror) (_ []seedRun, err error) {
	name := o.requestAt(path, point).Stated(ctx).Name
	runs := make([]seedRun, o.Seeds)
	var reference *seedRun // the first run whose recipe differs from a new run's; the other seeds copy it
	// The runs that have begun are resolved first, because the reference may be any of them.
	for i := range runs {
		r := &runs[i]
		r.seed = uint64(i + 1)
		r.folder = folderName(name, settingsOf(point), r.seed)
		r.storedRecipe, err = o.storedRecipe(ctx, r.folder, stored)
		if err != nil {
			return nil, err
		}
		if r.storedRecipe == nil {
			continue
		}
		r.Resolved, r.refusal = o.resolveSeed(ctx, path, point, r, stored)
		// Differs says that the stored run keeps other values than a new run would have.
		if reference == nil && r.refusal == nil && r.Differs {
			reference = r
			reference.SayKept(stored.Address(o.folderOf(r)))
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
			r.Resolved, err = o.resolveSeed(ctx, path, point, r, stored)
		}
		if err != nil {
			return nil, err
		}
	}
	return runs, ctx.Err()
}

// resolveSeed returns the recipe of a run, whatever the other seeds of its row have.
func (o Grid) resolveSeed(ctx context.Context, path string, point []report.Setting, r *seedRun, stored *rundir.Mirror) (job.Resolved, error) {
	if err := ctx.Err(); err != nil {
		return job.Resolved{}, err
	}
	q := o.requestAt(path, point)
	q.Set = append(q.Set, "compare=none", fmt.Sprint("seed=", r.seed)) // Rows are what a sweep compares, so no run has a twin.
	// defaults are the overrides that a built-in table gives a new run.
	defaults, err := o.withShards(ctx, q, point, stored)
	if err != nil {
		return job.Resolved{}, err
	}
	// A new run follows a row that has begun in f32, unless the user has chosen a precision.
	if o.keepsF32 && r.storedRecipe == nil && q.Chosen(ctx)[precisionKey] == "" {
		defaults = append(slices.Clone(defaults), precisionKey+"=f32")
	}
	resolved, err := job.ResolveStored(ctx, q, defaults, r.storedRecipe, o.folderOf(r))
	if err != nil {
		return resolved, err
	}
	// CheckOmitted refuses a command that omits a setting with which the user began the run.
	return resolved, job.CheckOmitted(ctx, q, defaults, resolved, o.folderOf(r), stored)
}

// copyRecipeOf gives a run the recipe of another seed. A run that has begun must have that recipe already.
func (r *seedRun) copyRecipeOf(reference *seedRun) error {
	repeated := reference.Recipe.WithSeed(r.seed)
	if r.storedRecipe != nil && len(repeated.Changes(r.storedRecipe)) > 0 {
		return r.refusal
	}
	r.Resolved = reference.Resolved
	r.Recipe = repeated
	return nil
}
