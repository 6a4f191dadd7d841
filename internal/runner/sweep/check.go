package sweep

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// A Grid describes a sweep, and embeds the job.Request of its runs. Its methods have value receivers, so what they set in o holds only
// for their own calls of Prepare. Prepare (grid.go) returns the job of one run. A reading says how a dataset's images and labels are
// found in its files. A run's Out is its folder on this machine, and its Place is its address, perhaps in an object store.
// cli.Usage marks an error that the user must fix.

// Check finds out which runs of a row are finished, and makes sure that its recipe and data go together. A folder with a run of another
// recipe, or on other data, is an error. The job that it returns serves for estimates, and holds no images.
// Check also sets the row's warnings, its number of steps and its estimated length, and the state and result of its finished runs.
func (o Grid) Check(ctx context.Context, row *report.Row) (*job.Job, error) {
	for _, r := range row.Runs {
		// The folder may be empty, or have a run whose recipe does not differ (Recipe.Changes) from this one. The "" adds no
		// further advice to the error.
		if err := rundir.CheckRecipe(r.Out, r.Recipe, (*recipe.Recipe).Changes, ""); err != nil {
			return nil, cli.Usage(err)
		}
		if result, err := rundir.ReadResult(r.Out); err == nil && result.Finished {
			r.State, r.Result = report.Finished, result
		}
	}
	j, err := o.prepareRow(ctx, row)
	if err != nil {
		return nil, err
	}
	// The row loses its published scores if they are not for this dataset.
	MatchPublished(row, j)
	if j.Split != nil { // A dry run may lack its dataset.
		// These notes say that a copy of a benchmark differs from the published one.
		row.Warn(j.Split.NotComparable()...)
		for _, r := range row.Runs {
			if err := checkData(ctx, j, row, r); err != nil {
				return nil, cli.Usage(err)
			}
		}
	}
	unfinished := slices.ContainsFunc(row.Runs, func(r *report.Run) bool { return r.State != report.Finished })
	// The job's estimates and advice for GPUs need the time that loading an image takes. The job measures it now and keeps it, since
	// its images are dropped below.
	if o.Purpose == job.DryRun || unfinished && devices.OnGPU(j.Recipe) {
		j.TimedLoading(ctx)
	}
	j = j.WithoutImages()
	row.Steps = j.Needs.Steps // Needs is the plan that a dry run prints.
	// The schedule orders the runs by Length, a rough time, and gives a run several GPUs by LengthOn, its time on a number of them.
	row.Length = j.Length()
	row.LengthOn = j.LengthsOnGPUs()
	return j, nil
}

// prepareNew prepares a row as a new run, without looking at its folders. So a fault in one folder fails only that folder's run.
// The stand-in run has the first seed's recipe and no folder. Likely is what that recipe would be on GPUs.
func (o Grid) prepareNew(ctx context.Context, row *report.Row) (*job.Job, error) {
	return o.Prepare(ctx, row, &report.Run{Recipe: row.Runs[0].Recipe, Likely: row.Runs[0].Likely})
}

// prepareRow returns a job that stands for all runs of a row. That is the job of a new run (prepareNew), with two exceptions, in which it
// is the job of the row's first run that has begun:
//   - New runs are refused on this dataset. The begun run keeps its stored reading and split, and the new runs then fail one by one.
//   - A new run's split would need a search for near-duplicates, which the stored split saves.
func (o Grid) prepareRow(ctx context.Context, row *report.Row) (*job.Job, error) {
	firstBegun := slices.IndexFunc(row.Runs, func(r *report.Run) bool { return job.HasBegun(r.Out) })
	hasBegun := firstBegun >= 0
	// OnlyChecks lets Prepare estimate the split, without the search for near-duplicates. BeforeGrouping marks such a split.
	o.OnlyChecks = hasBegun
	j, refusal := o.prepareNew(ctx, row)
	if !hasBegun {
		return j, refusal
	}
	needsStoredSplit := refusal != nil || j.Split != nil && j.Split.BeforeGrouping
	if !needsStoredSplit {
		return j, nil
	}
	o.Resume = true
	resumed, err := o.Prepare(ctx, row, row.Runs[firstBegun])
	if err != nil { // Only that run will fail with this error, so the outcome for a new run stands.
		return j, refusal
	}
	// This job will not train, so it is closed at once. That matters only for an output folder in an object store.
	return resumed, resumed.Close(ctx)
}

// warnOfReading adds a warning to the row if a run that has begun has other images or labels than a new run finds in the same files.
func warnOfReading(ctx context.Context, j *job.Job, row *report.Row, r *report.Run) {
	inventory, _ := split.ReadInventory(ctx, r.Out) // checkData has read this record of the run's images without an error.
	// Both calls open the dataset: AsRun as the run has read it, and Whole as a new run would. j.Datasets owns the sets.
	ofRun, runErr := j.Datasets.AsRun(ctx, inventory, j.Data, j.Recipe)
	ofNewRun, err := j.Datasets.Whole(ctx, j.Data, j.Recipe)
	if runErr != nil || err != nil {
		return
	}
	// The same pointer means the same reading, which saves hashing the two indexes.
	if ofRun != ofNewRun && ofRun.Digest() != ofNewRun.Digest() {
		row.Warn(fmt.Sprintf("seed %d began with another reading of the dataset, so it has other images or labels than a new run", r.Seed))
	}
}

// checkData refuses a run that began on other data than the job of its row has. A single resumed run just leaves out added images.
// A sweep refuses even those, because its new runs would train on them, and share a row with runs that have not.
func checkData(ctx context.Context, j *job.Job, row *report.Row, r *report.Run) error {
	finished := r.State == report.Finished
	if !finished && !job.HasBegun(r.Out) {
		return nil
	}
	earlier, err := j.Recall(ctx, r.Out) // Recall compares the job's data with that of the run in a folder.
	// An unfinished run will meet this error again when it trains, and fail alone. So only an interruption ends the sweep here.
	if err != nil && !finished {
		return ctx.Err()
	}
	if err != nil {
		return err
	}
	if !earlier.Changes.None() {
		return earlier.Changes.Refusal(j.Data, r.Place, "one table cannot hold both; choose another folder with --out, or restore the dataset")
	}
	row.Warn(earlier.Note) // The note says what could not be compared. Warn ignores an empty one.
	warnOfReading(ctx, j, row, r)
	return nil
}

// Left returns how many runs are not finished.
func (o Grid) Left(rows []*report.Row) int { return len(o.left(rows)) }
