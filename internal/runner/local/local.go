// Package local executes a job that this process leads. It starts the job's own coordinator, and supervises the workers of each run.
//
// A job has up to three runs: the main run, its twin without mixup, and its refit, which trains again with the held-out images. A task is
// a process that a launcher such as srun has started, and one task leads the others. An unnamed run was given no output folder.
//
// The runs of a job share one cluster, which is a coordinator with its NATS server. A claim on the output folder keeps other jobs out.
package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/workerprocess"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Runner says how the workers of a job are run. The embedded Settings are passed on to each run, and include its Timeout.
type Runner struct {
	launch.Settings
	NATS      string                 // URL of a NATS server; empty for an embedded one
	Cluster   *launch.Cluster        // the cluster of the tasks that this process leads; nil to start one
	Volatile  bool                   // keeps the coordinator's state in memory, and not in the output folder
	InProcess bool                   // one worker trains in this process, which is not the metrix command
	Board     *watch.Board           // the dashboard, which follows the cluster's runs
	Notes     *rundir.Notes          // are kept in the output folder; may be nil
	Named     func(out string) error // called with the output folder that an unnamed run has taken; may be nil
	Recorded  func(address string)   // called with the output folder once it holds the run; may be nil
	Assembled func(gpus int)         // called with the number of GPUs that the tasks of Cluster take; may be nil
}

// Screen shows how a job goes.
type Screen interface {
	// Send shows a message. An event's Prefix begins its line in the detailed output, and its Topic is its label on a terminal.
	Send(event.Event)
	// Progress shows one run until end is called.
	Progress() (_ launch.Screen, end func())
}

// Execute is job.Execute with workers that this process supervises. Once stop is closed, they write a checkpoint, and the error is
// cli.ErrInterrupted.
func (o Runner) Execute(ctx context.Context, stop <-chan struct{}, prepared *job.Job, show Screen) (_ []job.Run, err error) {
	j := *prepared // The copy shares the recipe, but has its own Out.
	// A finished run needs no engine, so a machine without the run's engine can still show its result.
	engineErr := devices.Check(j.Recipe)
	hadFinished := j.Earlier.Result != nil
	if engineErr != nil && !hadFinished {
		return nil, engineErr
	}
	// A new run records the engine that its workers are expected to take. recordEngine corrects it afterwards.
	if !j.Resume {
		j.Recipe.Engine.Used = devices.Expected(j.Recipe)
	}
	if j.Unnamed {
		// Prepare has only chosen a free folder. Take reserves it, or the next free one, and GiveBack removes it if it stays empty.
		j.Out, err = rundir.Take(j.Out, j.Recipe.Name)
		if err != nil {
			return nil, err
		}
		defer rundir.GiveBack(j.Out)
		o.announceFolder(j.Out, show)
	}
	cli.Announce("out", j.Out) // If the Python package has started this process, it learns the output folder here.
	e := &execution{Runner: o, job: &j, stop: stop, show: show, engineErr: engineErr}
	if o.Cluster == nil {
		return e.inOwnCluster(ctx)
	}
	return e.inCluster(ctx)
}

// announceFolder tells the launcher and the user which output folder an unnamed run has taken.
func (o Runner) announceFolder(out string, show Screen) {
	if o.Named != nil {
		if err := o.Named(out); err != nil {
			show.Send(event.Advice(fmt.Sprintf("if this job is requeued, it begins a new run (%v); give --out to prevent that.", err)))
		}
	}
	show.Send(event.Event{Topic: "output", Prefix: "output      ", Text: out})
}

// execution is the state of one call of Runner.Execute. It has its own copy of the Runner, so inOwnCluster may set Cluster.
type execution struct {
	Runner
	job  *job.Job
	stop <-chan struct{}
	show Screen

	engineErr  error // why this machine cannot train the job; nil if it can
	workers    int   // the number of workers of all tasks
	onlyAmends bool  // the job can only give its finished run a threshold or a prediction rule, for which no worker has to start
}

// inOwnCluster starts a cluster, which is a coordinator with its NATS server, executes the job in it, and ends it.
func (e *execution) inOwnCluster(ctx context.Context) (_ []job.Run, err error) {
	options := launch.Options{NATS: e.NATS, NATSOptions: e.NATSOptions(),
		Out: e.job.Out, Stored: e.job.Stored, Volatile: e.Volatile || e.InProcess}
	e.Cluster, err = launch.Start(ctx, options)
	if err != nil {
		return nil, err
	}
	// End closes the cluster and returns the job's error. After a refused resume, it leaves the output folder unchanged.
	defer func() { err = e.Cluster.End(ctx, err) }()
	// whileClaimed ends if another process takes the claim on the output folder.
	whileClaimed, release := e.Cluster.Guard(ctx)
	defer release()
	runs, err := e.inCluster(whileClaimed)
	// A lost claim is reported, and not the operation that it has interrupted.
	if cause := context.Cause(whileClaimed); err != nil && errors.As(cause, new(*claim.Taken)) {
		err = cli.Usage(cause) // Usage marks an error as one that the user must fix.
	}
	return runs, err
}

// inCluster executes the job in e.Cluster. It counts the workers, records the job in the output folder, and trains its runs.
func (e *execution) inCluster(ctx context.Context) (_ []job.Run, err error) {
	j := e.job
	// With several tasks, Assemble waits until they have arrived.
	untilStop, release := cli.Until(ctx, e.stop)
	defer release()
	e.workers, err = e.Cluster.Assemble(untilStop, j.Recipe, stageOf(j), func(text string) { e.show.Send(event.About("job", text)) })
	if err != nil {
		return nil, err
	}
	if e.Assembled != nil {
		e.Assembled(e.Cluster.GPUs(ctx))
	}
	// Spares returns a warning if there are more workers than shards.
	if warning := j.Spares(e.workers); warning != "" {
		e.show.Send(event.Advice(warning))
	}
	if err := e.recordJob(); err != nil {
		return nil, err
	}
	// The dashboard shows the cluster's runs until the job ends.
	unfollow, err := e.Board.Follow(e.Cluster.Client)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unfollow()) }()
	e.onlyAmends = j.OnlyAmends(ctx)
	// job.Execute calls train for the job's runs. A run that KeepsFeatures has added its features to this machine's cache.
	runs, err := job.Execute(ctx, j, e.train)
	if err == nil && j.Recipe.KeepsFeatures() {
		e.trimFeatureCache()
	}
	return runs, e.sayHowToContinue(err)
}

// recordJob makes the output folder hold the run. The recipe is stored now, since the twin without mixup may train first.
func (e *execution) recordJob() error {
	j := e.job
	// A recipe that is already there stays. Begun returns that recipe, or an error if this release cannot read it.
	storedRecipe, err := rundir.Begun(j.Out)
	if storedRecipe == nil && err == nil {
		if err := rundir.WriteRecipe(j.Out, j.Recipe); err != nil {
			return err
		}
	}
	e.Notes.KeepIn(j.Out) // From now on, warnings are saved there for the report.
	if e.Recorded != nil {
		e.Recorded(j.Stored.Address(j.Out))
	}
	return nil
}

// train trains one run of the job: the main run, its twin or its refit. planned is the run as the job describes it, and launched
// adds what its workers need. If the output folder is in a bucket, Out is a local copy, which Stored pushes and pulls. Otherwise
// Stored is nil, which its methods allow.
func (e *execution) train(ctx context.Context, planned job.Run) (result *scoring.Result, err error) {
	j := e.job
	launched := &launch.Run{
		Settings: e.Settings, ID: planned.ID, Recipe: planned.Recipe, Data: j.Data, Out: planned.Out,
		Stored: j.Stored, Steps: planned.Steps, Resume: j.Resume,
	}
	// If workers cannot or need not start, a finished run returns its stored result. Any other run goes on below.
	if e.engineErr != nil || e.onlyAmends {
		result, err = finishedResult(ctx, launched)
		if result != nil || err != nil {
			return result, err
		}
	}
	if e.engineErr != nil {
		return nil, e.engineErr
	}
	if err := e.announceRun(ctx, planned, launched); err != nil {
		return nil, err
	}
	if e.InProcess {
		result, err = trainHere(ctx, e.stop, launched, j.Out)
	} else {
		bar, end := e.show.Progress()
		defer end()
		result, err = launched.Train(ctx, e.stop, e.Cluster, bar)
	}
	// The job has more to write after its twin or its refit, and after a run whose refit is pending. So awaitFolder waits
	// until the output folder can be written.
	isTwinOrRefit := planned.Out != j.Out
	if err == nil && (isTwinOrRefit || result.Pending != "") {
		err = e.awaitFolder(ctx, e.stop, j.Out, e.show)
	}
	if err != nil {
		return nil, err
	}
	return result, recordEngine(ctx, launched, result)
}

// announceRun says which run begins, and from where.
func (e *execution) announceRun(ctx context.Context, planned job.Run, launched *launch.Run) error {
	begins := event.Event{Code: planned.Begins, Prefix: "\n", Text: fmt.Sprintf("%s: %s", planned.ID, planned.Title)}
	// A terminal shows only events with a Topic. Without this one, its progress line would seem to start over after the twin.
	if planned.Begins == event.TwinBegins {
		begins.Topic = "first run"
	}
	e.show.Send(begins)
	sayRunSummary(launched, e.job.ImageSize(), e.workers, e.show)
	// This process has taken over from a lost leader, whose workers still train the run.
	if e.Cluster.Inherits(planned.ID) {
		e.show.Send(resumeEvent("the remaining workers go on from the step that they have reached"))
		return nil
	}
	return sayStart(ctx, launched, e.show)
}

// trimFeatureCache deletes the least recently used features until the cache fits its limit. A failure is only a warning.
func (e *execution) trimFeatureCache() {
	if err := featurecache.Trim(featurecache.Folder(), featurecache.Most); err != nil {
		e.show.Send(event.Event{Kind: event.Warning, Text: fmt.Sprint("Old cached features cannot be deleted: ", err), Remedy: "Delete them by hand."})
	}
}

// sayHowToContinue tells the user how to go on after the job's error, if that is possible. It returns the error of the command.
func (e *execution) sayHowToContinue(err error) error {
	repeat := "repeat the command"
	if !e.job.Repeated { // A Repeated command resumes without the flag.
		repeat += " with --resume"
	}
	switch {
	// ErrStopped follows the user's request to stop. The other two errors have a cause that the user can fix.
	case errors.Is(err, launch.ErrStopped):
		e.show.Send(event.About("next", "Stopped. To continue, "+repeat+"."))
		return cli.ErrInterrupted
	case errors.Is(err, launch.ErrNoRestarts), errors.Is(err, errUnwritable):
		e.show.Send(event.About("next", "To continue once the cause is fixed, "+repeat+"."))
	}
	return err
}

// stageOf says how far the job had come before this command.
func stageOf(j *job.Job) launch.Stage {
	switch {
	case j.IsFinished():
		return launch.Finished
	case j.Resume:
		return launch.Begun
	}
	return launch.New
}

// finishedResult returns the result of a run that has nothing left to train, and stores its recipe. It is nil for any other run.
func finishedResult(ctx context.Context, launched *launch.Run) (*scoring.Result, error) {
	storedRecipe, _ := rundir.Begun(launched.Out)
	// The stored result holds only if the stored recipe describes the same training, and the run has reached its end.
	if storedRecipe == nil || len(launched.Recipe.Changes(storedRecipe)) > 0 || !rundir.Finished(launched.Out) {
		return nil, nil
	}
	if err := errors.Join(rundir.WriteRecipe(launched.Out, launched.Recipe), launched.Stored.Push(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(launched.Out)
}

// recordEngine corrects engine.used in the recipe of a run whose workers have not taken the expected engine.
func recordEngine(ctx context.Context, launched *launch.Run, result *scoring.Result) error {
	if result.Engine == launched.Recipe.Engine.Used {
		return nil
	}
	launched.Recipe.Engine.Used = result.Engine
	return errors.Join(rundir.WriteRecipe(launched.Out, launched.Recipe), launched.Stored.Push(ctx))
}

// sayRunSummary prints the model, the batch and the workers of a run that begins.
func sayRunSummary(launched *launch.Run, imageSize string, workers int, show Screen) {
	r := launched.Recipe
	event.Sink(show.Send).Detailf("  %s, %s px, %d-d; batch %d classes x %s in %d shards; %d worker processes; images from %s",
		r.Model.Arch, imageSize, r.Model.Dim, r.Batch.Classes, usertext.Count(r.Batch.Images, "image", "images"), r.Batch.Shards, workers, launched.Data)
	if r.KeepsFeatures() {
		event.Sink(show.Send).Detailf("  extracting features, which are cached for later runs")
	}
}

// resumeEvent returns a message about how a run is resumed.
func resumeEvent(text string) event.Event {
	return event.Event{Topic: "resume", Prefix: "  ", Text: text}
}

// sayStart says from which checkpoint a resumed run goes on.
func sayStart(ctx context.Context, launched *launch.Run, show Screen) error {
	if !launched.Resume {
		return nil
	}
	// path is the newest usable checkpoint, and damaged has the newer ones. It is an error if there are checkpoints, but none is usable.
	path, damaged, err := launched.Stored.ResumeFrom(ctx, launched.Out)
	if path != "" {
		for _, s := range damaged {
			show.Send(resumeEvent(fmt.Sprint(s.Reason)))
		}
		show.Send(resumeEvent("continuing from " + path))
	} else if err == nil {
		event.Sink(show.Send).Detailf("  there is no checkpoint yet, so the run starts from the beginning")
	}
	return cli.Usage(err)
}

// trainHere is launch.Run.Train with one worker in this process. jobFolder is the job's output folder, which has the address of its
// cluster. A twin or a refit writes to another folder, launched.Out.
func trainHere(ctx context.Context, stop <-chan struct{}, launched *launch.Run, jobFolder string) (*scoring.Result, error) {
	cluster, err := rundir.ReadCluster(jobFolder)
	if err != nil {
		return nil, err
	}
	log, err := rundir.OpenLog(launched.Out, "worker-0")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	devices.FixISA(&launched.Recipe.Engine) // A resume on another processor needs the instruction set in the stored recipe.
	if err := errors.Join(rundir.WriteRecipe(launched.Out, launched.Recipe), launched.Stored.Push(ctx)); err != nil {
		return nil, err
	}
	const gibibyte = 1 << 30
	// The fields are the flags of `metrix worker`. Cache is in GiB, RankDevice takes the GPU of the local rank or the first free one,
	// and Weight, a worker's relative share of the shards, does not matter for a single worker.
	worker := workerprocess.Process{
		NATS: cluster.NATS, Group: cluster.Group, WaitForGroup: time.Minute,
		Timeout: launched.Timeout, CheckpointEvery: launched.CheckpointEvery,
		Run: string(launched.ID), Recipe: launched.Recipe, MinWorkers: 1, Data: launched.Data, Out: launched.Stored.Address(launched.Out),
		Cache: bucket.CacheBytes / gibibyte, Device: devices.RankDevice, Weight: 1,
	}
	// The worker writes to the bucket itself, if there is one, so Pull fetches its result into the local copy.
	if err := errors.Join(worker.WorkInside(ctx, stop, cli.NewLogger(log)), launched.Stored.Pull(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(launched.Out)
}
