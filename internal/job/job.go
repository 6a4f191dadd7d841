// Package job leads from a recipe and a dataset to a delivered model. This file has the whole course of a run: Prepare decides
// what will be done, and Execute does it. metrix train, sweep and job, the tasks of a launcher, workers and app.Train all use these two.
//
// A job is the training of one recipe. It has up to three runs: the twin, which is the recipe without mixup and serves for comparison;
// the recipe's own run; and the refit. A run that has begun has its recipe and its split stored in its output folder, and can be
// resumed. A run starts from its initial model. If another run has trained that model, that run is the parent.
//
// The stages are:
//
//	baseline     the workers score the initial model
//	training     they train, and keep the best checkpoint (scoring.Selection); or, in its place,
//	head search  they choose a head on cached features, which first show them the near-duplicates that the split must keep together
//	test         they score the best model (evaluate.Conclude)
//	refit        the model is fitted again with the held-out images: a head within its search, all layers in a second run
//
// Prepare opens the dataset once, measures the facts with which the recipe is resolved, and decides the split and the warnings. It writes
// nothing to the output folder, so a dry run and metrix job can use its result.
//
// Execute stores the split and trains each unfinished run: the run without mixup, the recipe's own run, and the refit. Its caller supplies the
// way in which one run is trained: by supervised processes, in the calling process, or as one standalone worker among others.
package job

import (
	"cmp"
	"context"
	"errors"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// Job is a resolved recipe together with a dataset that suits it. It does not change after Prepare.
type Job struct {
	Request                // with the values that Prepare has found for Data, Out, Resume and Recipe
	Stored  *rundir.Mirror // the output folder in an object store, or nil; Out is then its local copy
	Unnamed bool           // the request named no folder, so Prepare has chosen a free one as Out

	// Images has the images for training and for the evaluations during training, and Split says how the dataset is divided.
	// Both are nil if the job is only planned, and its dataset is not available here.
	Images *dataset.Set
	Split  *split.Plan
	Needs  *dryrun.Plan // what --dry-run prints; nil for a supervised worker, and for Submit if the number of images is unknown
	Fault  error        // for a dry run, why the real run could not start on this machine

	// WorkerPerGPU says that the tasks of Request.Joining, which gave all their GPUs to one worker, must start one for each GPU instead.
	WorkerPerGPU bool

	// Earlier describes the resumed run, if that run had already finished.
	Earlier Earlier

	// These two resolve the recipe again. They are nil if the request came with a resolved Recipe.
	fitGPUs     func(count func(workers int) int) (recipe.GPUFit, error) // calls recipe.FitGPUs
	resolveWith func(set ...string) (*recipe.Recipe, error)              // takes further overrides, as key=value

	imageSummary *imageSummary   // nil unless WithoutImages has made the job
	timedLoading *dryrun.Loading // nil until TimedLoading has measured it
	embedSeconds float64         // seconds in which this machine's CPU embeds an image; 0 until measureEngine has run
}

// Prepare resolves the recipe, opens the dataset and decides the split. It writes nothing to the output folder.
// The job must be closed.
func Prepare(ctx context.Context, q Request) (*Job, error) {
	// A preparation is a Job in the making, with what only these steps need.
	p := newPreparation(q)
	// The steps run in this order, since each uses the fields that the earlier ones have set.
	steps := []func(context.Context) error{
		p.openOutput,     // mirrors an output folder that is in an object store
		p.resolve,        // resolves the recipe
		p.chooseOutput,   // chooses the output folder, and checks it against the recipe
		p.keepISA,        // keeps the instruction set of a resumed run
		p.useISA,         // limits the libraries to the run's instruction set
		p.settleISA,      // gives a new job the instruction set with which this machine computes
		p.findData,       // finds or generates the dataset
		p.split,          // opens the dataset, and decides its split
		p.keepValidation, // adapts the patience of a resumed run to its split
		p.recall,         // compares the data of a finished run with the dataset
		p.estimate,       // makes Job.Needs
		p.keepWire,       // keeps the train.wire of a finished run
		p.tryImages,      // opens a few images
		p.announce,       // tells the user what will be done
		p.tryDecoding,    // checks that a dry run would not keep a cluster's GPUs waiting
		p.tryOutput,      // checks that a dry run's folder can be written
	}
	for _, step := range steps {
		if err := cmp.Or(step(ctx), ctx.Err()); err != nil {
			return nil, errors.Join(err, p.Close(ctx))
		}
	}
	return &p.Job, nil
}

// Close uploads to the object store the files that are only in the local output folder.
func (j *Job) Close(ctx context.Context) error { return j.Stored.Close(ctx) }

// Trainer takes a run from its last checkpoint to its end: with worker processes, in this process, or as one of its workers.
// The result is nil if other processes carry on with the job.
type Trainer func(ctx context.Context, r Run) (*scoring.Result, error)

// Execute stores the split, and runs every unfinished stage. It calls train for finished runs too, which then returns their result.
// It returns the twin, if there is one, and the recipe's own run, even if there is an error. The refit is part of the latter's result.
func Execute(ctx context.Context, j *Job, train Trainer) ([]Run, error) {
	runs, err := j.Runs() // the twin, if there is one, and then the recipe's own run
	if err != nil {
		return nil, err
	}
	if !j.IsFinished() {
		// ResumeNote is empty, and nothing is sent, unless this release computes differently from the one that began the run.
		j.send(event.Note(""), earlier.ResumeNote(j.Recipe))
	}
	// wasCalibrated says that metrix eval --calibrate has stored a threshold in the resumed run's model. Training may replace that model.
	wasCalibrated := j.noteCalibration(ctx)
	for i := range runs {
		runs[i].Result, err = j.trainRun(ctx, runs[i], train)
		if err != nil || runs[i].Result == nil { // Without a result, other processes carry on with the job.
			return runs, err
		}
	}
	own := &runs[len(runs)-1]
	if err := j.refit(ctx, own, train); err != nil {
		return runs, err
	}
	// deliverEval brings the eval settings of the delivered model up to date. A new run has stored the right ones already, unless
	// its checkpoint lacks the run's threshold.
	if j.Resume || own.Result.NeedsAmendment() {
		return runs, j.deliverEval(ctx, *own, wasCalibrated)
	}
	return runs, nil
}

// trainRun trains one run, and first stores the split if the run has not begun. A worker stores nothing here: among standalone workers
// only rank 0 may write, and it does so later. r.Out is a local folder, and j.Stored.Address gives its place for other processes.
func (j *Job) trainRun(ctx context.Context, r Run, train Trainer) (*scoring.Result, error) {
	isWorker := j.Purpose == Work
	if !isWorker && !HasBegun(r.Out) {
		if err := split.Store(r.Out, j.Split); err != nil {
			return nil, err
		}
	}
	if !isWorker && j.Resume {
		if err := j.resumeISA(ctx, r); err != nil {
			return nil, err
		}
	}
	if !isWorker {
		// While the run trains, its output folder has the listing of the dataset's shards, so that the workers need not make it again.
		stopSharing := split.ShareListing(ctx, j.Stored.Address(r.Out), j.Split)
		defer stopSharing()
	}
	result, err := train(ctx, r)
	// CheckDelivery checks that other commands would take the model that the result reports, also for a run that had already finished.
	if err == nil && result != nil {
		err = rundir.CheckDelivery(ctx, j.Stored.Address(r.Out), result)
	}
	if errors.Is(err, rundir.ErrBestLost) { // The result would describe a model that the run cannot deliver.
		return nil, err
	}
	return result, err
}

// refit trains the refit of a run, if it has one, and completes the run's result.
func (j *Job) refit(ctx context.Context, own *Run, train Trainer) error {
	// rundir.Refit is the refit's subfolder. It has a recipe only if a refit has begun.
	storedRecipe, err := rundir.FindRecipe(ctx, rundir.Refit(j.Stored.Address(own.Out)))
	if err != nil {
		return err
	}
	due, err := own.refit(j.Split, storedRecipe) // the run that refits; nil if own needs none
	if err != nil {
		return err
	}
	if err := j.discardOtherRefit(ctx, due); err != nil {
		return err
	}
	// If no refit is due, the result is still completed if it waits for a refit, or names one that has just been discarded.
	mentionsRefit := own.Result.Pending != "" || own.Result.Refit != nil
	if due == nil && !mentionsRefit {
		return nil
	}
	var refit *scoring.Result
	if due != nil {
		refit, err = j.trainRun(ctx, *due, train)
		if err != nil || refit == nil { // Without a result, other processes carry on with the refit.
			return err
		}
	}
	// Complete stores own's result again, with the refit's result, which may be nil, in place of Pending.
	if own.Result, err = rundir.Complete(ctx, j.Stored.Address(own.Out), refit); err != nil {
		return err
	}
	return j.Stored.Pull(ctx) // The local copy of a folder in an object store gets the new result.
}

// discardOtherRefit deletes a stale refit, which belongs to the shorter run from before a resume. due is the refit that is now due,
// or nil.
func (j *Job) discardOtherRefit(ctx context.Context, due *Run) error {
	out := rundir.Refit(j.Out)
	if due != nil && !holdsOtherRun(ctx, out, due) {
		return nil
	}
	return errors.Join(rundir.Discard(ctx, out), rundir.Discard(ctx, j.Stored.Address(out))) // the local folder, and that in the store
}

// holdsOtherRun reports whether the folder out has another run than r. Standalone workers leave no recipe in a refit's folder, so
// without one the run ID in the result decides.
func holdsOtherRun(ctx context.Context, out string, r *Run) bool {
	if storedRecipe, _ := rundir.Begun(out); storedRecipe != nil {
		return len(r.Recipe.Changes(storedRecipe)) > 0
	}
	result, _ := rundir.FetchResult(ctx, out)
	return result != nil && result.Run != r.ID
}

// HasBegun reports whether the workers of the run in out have met and created its step log. Until then, its split may be drawn again.
func HasBegun(out string) bool { return rundir.HasJournal(out) }
