// Package local executes a job that this process leads. It starts the job's own coordinator, and supervises the workers of each run.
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
	NATS      string          // URL of a NATS server; empty for an embedded one
	Cluster   *launch.Cluster // the cluster of the tasks that this process leads; nil to start one
	Volatile  bool            // keeps the coordinator's state in memory, and not in the output folder
	InProcess bool            // one worker trains in this process, which is not the metrix command
	Board     *watch.Board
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
	j := *prepared
	// A finished run needs no engine, so a machine without the run's engine can still show its result.
	noEngine := devices.Check(j.Recipe)
	if noEngine != nil && j.Earlier.Result == nil {
		return nil, noEngine
	}
	if !j.Resume {
		j.Recipe.Engine.Used = devices.Expected(j.Recipe)
	}
	// Prepare has only chosen a free folder. Take reserves it, or the next free one, and GiveBack removes it if it stays empty.
	if j.Unnamed {
		if j.Out, err = rundir.Take(j.Out, j.Recipe.Name); err != nil {
			return nil, err
		}
		defer rundir.GiveBack(j.Out)
		if o.Named != nil {
			if err := o.Named(j.Out); err != nil {
				show.Send(event.Advice(fmt.Sprintf("if this job is requeued, it begins a new run (%v); give --out to prevent that.", err)))
			}
		}
		show.Send(event.Event{Topic: "output", Prefix: "output      ", Text: j.Out})
	}
	cli.Announce("out", j.Out)
	// A cluster is the job's coordinator with its NATS server. Guard ends ctx if another process takes the claim on the output folder.
	if o.Cluster == nil {
		where := launch.Options{NATS: o.NATS, NATSOptions: o.NATSOptions(), Out: j.Out, Stored: j.Stored, Volatile: o.Volatile || o.InProcess}
		if o.Cluster, err = launch.Start(ctx, where); err != nil {
			return nil, err
		}
		defer func(ctx context.Context) { err = o.Cluster.End(ctx, err) }(ctx)
		var release func()
		ctx, release = o.Cluster.Guard(ctx)
		defer release()
		defer func() {
			if err != nil && errors.As(context.Cause(ctx), new(*claim.Taken)) { // report the lost claim, and not the operation that it has interrupted
				err = cli.Usage(context.Cause(ctx))
			}
		}()
	}
	// With several tasks, Assemble waits until they have arrived. workers counts those of all tasks.
	waiting, release := cli.Until(ctx, stop)
	defer release()
	workers, err := o.Cluster.Assemble(waiting, j.Recipe, stageOf(&j), func(text string) { show.Send(event.About("job", text)) })
	if err != nil {
		return nil, err
	}
	if o.Assembled != nil {
		o.Assembled(o.Cluster.GPUs(ctx))
	}
	if spares := j.Spares(workers); spares != "" {
		show.Send(event.Advice(spares))
	}
	if old, err := rundir.Begun(j.Out); old == nil && err == nil { // store the recipe now, since the twin may train first
		if err := rundir.WriteRecipe(j.Out, j.Recipe); err != nil {
			return nil, err
		}
	}
	o.Notes.KeepIn(j.Out)
	if o.Recorded != nil {
		o.Recorded(j.Stored.Address(j.Out))
	}
	unfollow, err := o.Board.Follow(o.Cluster.Client)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unfollow()) }()
	// onlyAmends says that the job can only give its finished run a threshold or a prediction rule, for which no worker has to start.
	onlyAmends := j.OnlyAmends(ctx)
	runs, err := job.Execute(ctx, &j, func(ctx context.Context, r job.Run) (result *scoring.Result, err error) {
		t := &launch.Run{Settings: o.Settings, ID: r.ID, Recipe: r.Recipe, Data: j.Data, Out: r.Out, Stored: j.Stored, Steps: r.Steps, Resume: j.Resume}
		if noEngine != nil || onlyAmends {
			result, err := withoutWorkers(ctx, t)
			if result != nil || err != nil {
				return result, err
			}
		}
		if noEngine != nil {
			return nil, noEngine
		}
		begins := event.Event{Code: r.Begins, Prefix: "\n", Text: fmt.Sprintf("%s: %s", r.ID, r.Title)}
		if r.Begins == event.TwinBegins { // or the live line would seem to start over
			begins.Topic = "first run"
		}
		show.Send(begins)
		heading(t, j.ImageSize(), workers, show)
		// This process has taken over from a lost leader, whose workers still train the run.
		if o.Cluster.Inherits(r.ID) {
			show.Send(resumeEvent("the remaining workers go on from the step that they have reached"))
		} else if err := sayStart(ctx, t, show); err != nil {
			return nil, err
		}
		if o.InProcess {
			result, err = trainHere(ctx, stop, t, j.Out)
		} else {
			bar, end := show.Progress()
			defer end()
			result, err = t.Train(ctx, stop, o.Cluster, bar)
		}
		// The job has more to write after its twin or its refit, and after a run whose refit is pending.
		if err == nil && (r.Out != j.Out || result.Pending != "") {
			err = o.awaitFolder(ctx, stop, j.Out, show)
		}
		if err != nil {
			return nil, err
		}
		return result, recordEngine(ctx, t, result)
	})
	if err == nil && j.Recipe.KeepsFeatures() {
		if err := featurecache.Trim(featurecache.Folder(), featurecache.Most); err != nil {
			show.Send(event.Event{Kind: event.Warning, Text: fmt.Sprint("Old cached features cannot be deleted: ", err), Remedy: "Delete them by hand."})
		}
	}
	repeat := "repeat the command"
	if !j.Repeated {
		repeat += " with --resume"
	}
	switch {
	// ErrStopped follows the user's request to stop. The other two errors have a cause that the user can fix.
	case errors.Is(err, launch.ErrStopped):
		show.Send(event.About("next", "Stopped. To continue, "+repeat+"."))
		err = cli.ErrInterrupted
	case errors.Is(err, launch.ErrNoRestarts), errors.Is(err, errUnwritable):
		show.Send(event.About("next", "To continue once the cause is fixed, "+repeat+"."))
	}
	return runs, err
}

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
func withoutWorkers(ctx context.Context, t *launch.Run) (*scoring.Result, error) {
	begun, _ := rundir.Begun(t.Out)
	if begun == nil || len(t.Recipe.Changes(begun)) > 0 || !rundir.Finished(t.Out) {
		return nil, nil
	}
	if t.Recipe.Engine.ISA == "auto" {
		t.Recipe.Engine.ISA = begun.Engine.ISA
	}
	if err := errors.Join(rundir.WriteRecipe(t.Out, t.Recipe), t.Stored.Push(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}

// recordEngine corrects engine.used in the recipe of a run whose workers have not taken the expected engine.
func recordEngine(ctx context.Context, t *launch.Run, result *scoring.Result) error {
	if result.Engine == t.Recipe.Engine.Used {
		return nil
	}
	t.Recipe.Engine.Used = result.Engine
	return errors.Join(rundir.WriteRecipe(t.Out, t.Recipe), t.Stored.Push(ctx))
}

// heading prints the model, the batch and the workers of a run that begins.
func heading(t *launch.Run, size string, workers int, show Screen) {
	r := t.Recipe
	event.Sink(show.Send).Detailf("  %s, %s px, %d-d; batch %d classes x %d images in %d shards; %d worker processes; images from %s",
		r.Model.Arch, size, r.Model.Dim, r.Batch.Classes, r.Batch.Images, r.Batch.Shards, workers, t.Data)
	if r.KeepsFeatures() {
		event.Sink(show.Send).Detailf("  extracting features, which are cached for later runs")
	}
}

func resumeEvent(text string) event.Event {
	return event.Event{Topic: "resume", Prefix: "  ", Text: text}
}

// sayStart says from which checkpoint a resumed run goes on.
func sayStart(ctx context.Context, t *launch.Run, show Screen) error {
	if !t.Resume {
		return nil
	}
	path, skipped, err := t.Stored.ResumeFrom(ctx, t.Out)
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
func trainHere(ctx context.Context, stop <-chan struct{}, t *launch.Run, out string) (*scoring.Result, error) {
	cluster, err := rundir.ReadCluster(out)
	if err != nil {
		return nil, err
	}
	log, err := rundir.OpenLog(t.Out, "worker-0")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	devices.FixISA(&t.Recipe.Engine) // A resume on another processor needs the instruction set in the stored recipe.
	if err := errors.Join(rundir.WriteRecipe(t.Out, t.Recipe), t.Stored.Push(ctx)); err != nil {
		return nil, err
	}
	p := workerprocess.Process{
		NATS: cluster.NATS, Group: cluster.Group, WaitForGroup: time.Minute, Timeout: t.Timeout, CheckpointEvery: t.CheckpointEvery,
		Run: string(t.ID), Recipe: t.Recipe, MinWorkers: 1, Data: t.Data, Out: t.Stored.Address(t.Out), Cache: bucket.CacheBytes >> 30, Device: devices.RankDevice, Weight: 1,
	}
	if err := errors.Join(p.WorkInside(ctx, stop, cli.NewLogger(log)), t.Stored.Pull(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}
