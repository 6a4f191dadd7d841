// Package local executes a job that this process leads. It starts the job's own coordinator, and supervises the workers of each run.
//
// A job has up to three runs: the main run, its twin without mixup, and its refit, which trains again with the held-out images. A task is
// a process that a launcher such as srun has started, and one task leads the others. An unnamed run was given no output folder.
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
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Runner says how the workers of a job are run.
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
	Send(event.Event)
	// Progress shows one run until end is called.
	Progress() (_ launch.Screen, end func())
}

// Execute is job.Execute with workers that this process supervises. Once stop is closed, they write a checkpoint, and the error is
// cli.ErrInterrupted.
func (o Runner) Execute(ctx context.Context, stop <-chan struct{}, prepared *job.Job, show Screen) (_ []job.Run, err error) {
	j := *prepared // The copy shares the recipe, but has its own Out.
	// A finished run needs no engine, so a machine without the run's engine can still show its result.
	noEngine := devices.Check(j.Recipe)
	hadFinished := j.Earlier.Result != nil
	if noEngine != nil && !hadFinished {
		return nil, noEngine
	}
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
	cli.Announce("out", j.Out)
	e := &execution{Runner: o, job: &j, stop: stop, show: show, noEngine: noEngine}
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

// execution is the state of one call of Runner.Execute.
type execution struct {
	Runner
	job  *job.Job
	stop <-chan struct{}
	show Screen

	noEngine   error // why this machine cannot train the job; nil if it can
	workers    int   // the number of workers of all tasks
	onlyAmends bool  // the job can only give its finished run a threshold or a prediction rule, for which no worker has to start
}

// inOwnCluster starts a cluster, which is a coordinator with its NATS server, executes the job in it, and ends it.
func (e *execution) inOwnCluster(ctx context.Context) (_ []job.Run, err error) {
	where := launch.Options{NATS: e.NATS, NATSOptions: e.NATSOptions(), Out: e.job.Out, Stored: e.job.Stored, Volatile: e.Volatile || e.InProcess}
	e.Cluster, err = launch.Start(ctx, where)
	if err != nil {
		return nil, err
	}
	defer func() { err = e.Cluster.End(ctx, err) }()
	// whileClaimed ends if another process takes the claim on the output folder.
	whileClaimed, release := e.Cluster.Guard(ctx)
	defer release()
	runs, err := e.inCluster(whileClaimed)
	// A lost claim is reported, and not the operation that it has interrupted.
	if cause := context.Cause(whileClaimed); err != nil && errors.As(cause, new(*claim.Taken)) {
		err = cli.Usage(cause)
	}
	return runs, err
}

// inCluster executes the job in e.Cluster.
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
	if spares := j.Spares(e.workers); spares != "" {
		e.show.Send(event.Advice(spares))
	}
	if err := e.recordJob(); err != nil {
		return nil, err
	}
	unfollow, err := e.Board.Follow(e.Cluster.Client)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unfollow()) }()
	e.onlyAmends = j.OnlyAmends(ctx)
	runs, err := job.Execute(ctx, j, e.train)
	if err == nil && j.Recipe.KeepsFeatures() {
		e.trimFeatureCache()
	}
	return runs, e.sayHowToContinue(err)
}

// recordJob makes the output folder hold the run. The recipe is stored now, since the twin without mixup may train first.
func (e *execution) recordJob() error {
	j := e.job
	// A recipe that is already there stays, even if this release cannot read it.
	stored, err := rundir.Begun(j.Out)
	if stored == nil && err == nil {
		if err := rundir.WriteRecipe(j.Out, j.Recipe); err != nil {
			return err
		}
	}
	e.Notes.KeepIn(j.Out)
	if e.Recorded != nil {
		e.Recorded(j.Stored.Address(j.Out))
	}
	return nil
}

// train trains one run of the job: the main run, its twin or its refit. r is the run as the job plans it, and launched adds what
// its workers need. If the output folder is in a bucket, Out is a local copy, which Stored pushes and pulls.
func (e *execution) train(ctx context.Context, r job.Run) (result *scoring.Result, err error) {
	j := e.job
	launched := &launch.Run{
		Settings: e.Settings, ID: r.ID, Recipe: r.Recipe, Data: j.Data, Out: r.Out, Stored: j.Stored, Steps: r.Steps, Resume: j.Resume,
	}
	if e.noEngine != nil || e.onlyAmends {
		result, err = withoutWorkers(ctx, launched)
		if result != nil || err != nil {
			return result, err
		}
	}
	if e.noEngine != nil {
		return nil, e.noEngine
	}
	if err := e.announceRun(ctx, r, launched); err != nil {
		return nil, err
	}
	if e.InProcess {
		result, err = trainHere(ctx, e.stop, launched, j.Out)
	} else {
		bar, end := e.show.Progress()
		defer end()
		result, err = launched.Train(ctx, e.stop, e.Cluster, bar)
	}
	// The job has more to write after its twin or its refit, and after a run whose refit is pending.
	isTwinOrRefit := r.Out != j.Out
	if err == nil && (isTwinOrRefit || result.Pending != "") {
		err = e.awaitFolder(ctx, e.stop, j.Out, e.show)
	}
	if err != nil {
		return nil, err
	}
	return result, recordEngine(ctx, launched, result)
}

// announceRun says which run begins, and from where.
func (e *execution) announceRun(ctx context.Context, r job.Run, launched *launch.Run) error {
	begins := event.Event{Code: r.Begins, Prefix: "\n", Text: fmt.Sprintf("%s: %s", r.ID, r.Title)}
	if r.Begins == event.TwinBegins { // or the live line would seem to start over
		begins.Topic = "first run"
	}
	e.show.Send(begins)
	heading(launched, e.job.ImageSize(), e.workers, e.show)
	// This process has taken over from a lost leader, whose workers still train the run.
	if e.Cluster.Inherits(r.ID) {
		e.show.Send(resumeEvent("the remaining workers go on from the step that they have reached"))
		return nil
	}
	return sayStart(ctx, launched, e.show)
}

func (e *execution) trimFeatureCache() {
	if err := featurecache.Trim(featurecache.Folder(), featurecache.Most); err != nil {
		e.show.Send(event.Event{Kind: event.Warning, Text: fmt.Sprint("Old cached features cannot be deleted: ", err), Remedy: "Delete them by hand."})
	}
}

// sayHowToContinue tells the user how to go on after the job's error, if that is possible. It returns the error of the command.
func (e *execution) sayHowToContinue(err error) error {
	repeat := "repeat the command"
	if !e.job.Repeated {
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

// withoutWorkers returns the result of a run that has nothing left to train, and stores its recipe. It is nil for any other run.
func withoutWorkers(ctx context.Context, launched *launch.Run) (*scoring.Result, error) {
	begun, _ := rundir.Begun(launched.Out)
	if begun == nil || len(launched.Recipe.Changes(begun)) > 0 || !rundir.Finished(launched.Out) {
		return nil, nil
	}
	if launched.Recipe.Engine.ISA == "auto" { // The stored recipe keeps the instruction set with which the run was trained.
		launched.Recipe.Engine.ISA = begun.Engine.ISA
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

// heading prints the model, the batch and the workers of a run that begins.
func heading(launched *launch.Run, size string, workers int, show Screen) {
	r := launched.Recipe
	event.Sink(show.Send).Detailf("  %s, %s px, %d-d; batch %d classes x %d images in %d shards; %d worker processes; images from %s",
		r.Model.Arch, size, r.Model.Dim, r.Batch.Classes, r.Batch.Images, r.Batch.Shards, workers, launched.Data)
	if r.KeepsFeatures() {
		event.Sink(show.Send).Detailf("  extracting features, which are cached for later runs")
	}
}

func resumeEvent(text string) event.Event {
	return event.Event{Topic: "resume", Prefix: "  ", Text: text}
}

// sayStart says from which checkpoint a resumed run goes on.
func sayStart(ctx context.Context, launched *launch.Run, show Screen) error {
	if !launched.Resume {
		return nil
	}
	path, skipped, err := launched.Stored.ResumeFrom(ctx, launched.Out)
	if path != "" {
		for _, s := range skipped {
			show.Send(resumeEvent(fmt.Sprint(s.Reason)))
		}
		show.Send(resumeEvent("continuing from " + path))
	} else if err == nil {
		event.Sink(show.Send).Detailf("  there is no checkpoint yet, so the run starts from the beginning")
	}
	return cli.Usage(err)
}

// trainHere is launch.Run.Train with one worker in this process, for the cluster of the folder out.
func trainHere(ctx context.Context, stop <-chan struct{}, launched *launch.Run, out string) (*scoring.Result, error) {
	cluster, err := rundir.ReadCluster(out)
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
	p := workerprocess.Process{
		NATS: cluster.NATS, Group: cluster.Group, WaitForGroup: time.Minute,
		Timeout: launched.Timeout, CheckpointEvery: launched.CheckpointEvery,
		Run: string(launched.ID), Recipe: launched.Recipe, MinWorkers: 1, Data: launched.Data, Out: launched.Stored.Address(launched.Out),
		Cache: bucket.CacheBytes / gibibyte, Device: devices.RankDevice, Weight: 1,
	}
	if err := errors.Join(p.WorkInside(ctx, stop, cli.NewLogger(log)), launched.Stored.Pull(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(launched.Out)
}
