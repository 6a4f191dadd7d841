package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/training/featurecache"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/workflow"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// runner makes runs, one after the other: for train and for sweep.
type runner struct {
	launch.Settings
	out       string
	nats      string
	devices   engines.Count
	resume    bool
	json      bool
	requeues  bool            // the command may be repeated by a launcher, and then continues the run
	cluster   *launch.Cluster // of the job that this process leads; nil if it starts its own
	stored    *rundir.Mirror
	board     *watch.Board
	inProcess bool   // one worker trains in this process, which is not the metrix command
	unnamed   string // the run for which the output folder was chosen; empty if --out names it
}

// trial is one run that train makes: the recipe's own, or its twin without mixing.
type trial struct {
	launch.Run
	title   string
	workers int
	result  *rundir.Result
}

// do runs a prepared recipe in the output folder to its end and shows the outcome.
func (o *runner) do(ctx context.Context, stop <-chan struct{}, cmd *cobra.Command, j prepared, say *printer) (err error) {
	if !o.inProcess {
		defer debug.SetGCPercent(debug.SetGCPercent(cli.GCPercent)) // the embedded server passes frames on
	}
	if err := engines.Check(j.recipe); err != nil {
		return err
	}
	if o.unnamed != "" {
		if o.out, err = rundir.Take(o.out, o.unnamed); err != nil {
			return err
		}
		defer rundir.GiveBack(o.out)
	}
	cli.Announce("out", o.out)
	cluster := o.cluster
	if cluster == nil {
		if cluster, err = launch.Start(ctx, launch.Options{NATS: o.nats, Out: o.out, Stored: o.stored, Volatile: o.requeues || o.inProcess}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, cluster.Close()) }()
		var release func()
		ctx, release = cluster.Guard(ctx)
		defer release()
	}
	waiting, release := cli.Until(ctx, stop)
	defer release()
	workers, err := cluster.Assemble(waiting, j.recipe, func(text string) { say.line("%s", text) })
	if err != nil {
		return err
	}
	if shards := j.recipe.Batch.Shards; workers > shards {
		say.line("Note: the batch has %d shards, so %d of the %d workers are spares. Raise batch.shards to use them.", shards, workers-shards, workers)
	}
	if old, err := rundir.Begun(o.out); old == nil && err == nil { // its twin may train first
		if err := rundir.WriteRecipe(o.out, j.recipe); err != nil {
			return err
		}
	}
	unfollow, err := o.board.Follow(cluster.Client)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unfollow()) }()
	trials, err := trialsOf(j.recipe, o.out)
	if err != nil {
		return err
	}
	for i := range trials {
		t := &trials[i]
		t.Settings, t.Stored, t.Data, t.Steps, t.Resume, t.workers = o.Settings, o.stored, j.data, j.steps, o.resume, workers
		if o.devices != 0 {
			t.Devices = o.devices.String()
		}
	}
	for i := range trials {
		if err := o.run(ctx, stop, cluster, &trials[i], j.plan, say); err != nil {
			if errors.Is(err, cli.ErrInterrupted) {
				if page, _, err := report.WriteOwn(cmd.Context(), o.out, folders(trials[:i+1])); err == nil { // otherwise it has not done a step
					say.line("report      %s", o.stored.Address(page))
				}
			}
			return err
		}
	}
	if err := o.refit(ctx, stop, cluster, &trials[len(trials)-1], j.plan, say); err != nil {
		if errors.Is(err, cli.ErrInterrupted) {
			_, _, _ = report.WriteOwn(cmd.Context(), o.out, folders(trials)) // the next start writes it again
		}
		return err
	}
	if j.recipe.KeepsFeatures() {
		if err := featurecache.Trim(featurecache.Folder(), featurecache.Most); err != nil {
			say.line("Old cached features cannot be deleted: %v", err)
		}
	}
	return o.conclude(cmd, trials, j, say)
}

// refit trains the refit of a trial, if the workflow has one, and completes the trial's result with it.
func (o *runner) refit(ctx context.Context, stop <-chan struct{}, cluster *launch.Cluster, own *trial, plan *protocol.Plan, say *printer) error {
	next, err := workflow.Run{ID: own.ID, Recipe: own.Recipe, Out: own.Out}.Refit(plan, own.result)
	if err != nil {
		return err
	}
	t := trial{Run: own.Run, workers: own.workers, title: fmt.Sprintf("refit on all %d images; the scores that it prints are not for reporting", len(plan.Final))}
	t.Out = rundir.Refit(own.Out)
	if old, _ := rundir.Begun(t.Out); next == nil || old != nil && old.Hash() != next.Recipe.Hash() { // of a shorter run, which has been resumed
		err = o.stored.Discard(ctx, t.Out)
	}
	if err == nil && next != nil {
		t.ID, t.Recipe, t.Steps = next.ID, next.Recipe, next.Recipe.Train.Steps
		err = o.run(ctx, stop, cluster, &t, plan, say)
	}
	if err != nil || next == nil && own.result.Pending == "" && own.result.Refit == nil {
		return err
	}
	if own.result, err = rundir.Complete(ctx, o.stored.Address(own.Out), t.result); err != nil {
		return err
	}
	return o.stored.Pull(ctx)
}

// begun is the address of the run that is continued, if its workers have met, and otherwise empty: its split may then be made anew.
func (o *runner) begun() string {
	if _, err := os.Stat(rundir.JournalFile(o.out)); err != nil || !o.resume {
		return ""
	}
	return o.stored.Address(o.out)
}

// run runs a trial to its end.
func (o *runner) run(ctx context.Context, stop <-chan struct{}, cluster *launch.Cluster, t *trial, plan *protocol.Plan, say *printer) (err error) {
	if _, err := os.Stat(rundir.JournalFile(t.Out)); err != nil { // otherwise it has its split, or began without one
		if err := workflow.Store(t.Out, plan); err != nil {
			return err
		}
	}
	say.heading(t, t.workers, t.Data)
	if o.resume {
		if err := say.resumed(ctx, t); err != nil {
			return err
		}
	}
	bar := say.progress()
	if o.inProcess {
		t.result, err = o.trainHere(ctx, stop, t)
	} else {
		t.result, err = t.Train(ctx, stop, cluster, bar)
	}
	bar.close()
	if errors.Is(err, launch.ErrStopped) {
		say.line("Stopped. To continue, %s.", say.again)
		return cli.ErrInterrupted
	}
	return err
}

func newTrial(title, id string, r *recipe.Recipe, out string) trial {
	return trial{title: title, Run: launch.Run{ID: run.ID(id), Recipe: r, Out: out}}
}

// trialsOf returns the runs that a recipe asks for.
func trialsOf(r *recipe.Recipe, out string) (trials []trial, err error) {
	runs, err := workflow.Runs(r, out)
	for _, run := range runs {
		trials = append(trials, newTrial(report.Title(run.Recipe), string(run.ID), run.Recipe, run.Out))
	}
	return trials, err
}

func folders(trials []trial) (outs []string) {
	for _, t := range trials {
		outs = append(outs, t.Out)
	}
	return outs
}

// titles are those of the runs that a recipe asks for.
func titles(r *recipe.Recipe) []string {
	if r.Compare == "none" || r.Mix.Level == "none" {
		return []string{report.Title(r)}
	}
	return []string{r.Loss.Form + ", without mixing", report.Title(r)}
}

// pageAddress is where the live page of the first metrix train of a machine is; others take a free port.
const pageAddress = "127.0.0.1:8484"

// openPage serves a live page of all runs of this process until the returned function is called, and says where
// it is. A run can do without.
func (o *runner) openPage(say *printer) (close func()) {
	o.board = cmp.Or(o.board, new(watch.Board))
	page, path := o.board.Private()
	server, err := telemetry.Listen(pageAddress, page)
	if err != nil {
		server, err = telemetry.Listen("127.0.0.1:0", page)
	}
	if err != nil {
		say.line("The dashboard cannot start: %v", err)
		return func() {}
	}
	say.line("live page   http://%s%s", server.Addr, path)
	return func() { _ = server.Close() } // it ends with the process anyway
}

// heading says what begins.
func (p *printer) heading(t *trial, workers int, data string) {
	r := t.Recipe
	p.line("\n%s: %s", t.ID, t.title)
	size := fmt.Sprint(r.Data.Size)
	if r.Data.Width > 0 {
		size = fmt.Sprintf("%d x %d", r.Data.Size, r.Data.Width)
	}
	p.line("  %s, %s px, %d-d; batch %d classes x %d images in %d shards; %d worker processes; images from %s",
		r.Model.Arch, size, r.Model.Dim, r.Batch.Classes, r.Batch.Images, r.Batch.Shards, workers, data)
	if r.KeepsFeatures() {
		p.line("  extracting features, which are cached for later runs")
	}
}

// resumed says from which checkpoint a run goes on.
func (p *printer) resumed(ctx context.Context, t *trial) error {
	path, skipped, err := t.Stored.ResumeFrom(ctx, t.Out)
	if err != nil {
		return cli.Usage(err)
	}
	if path == "" {
		p.line("  there is no checkpoint yet, so the run starts from the beginning")
		return nil
	}
	for _, s := range skipped {
		p.line("  %v", s.Reason)
	}
	p.line("  continuing from %s", path)
	return nil
}
