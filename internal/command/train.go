package command

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/runner/local"
)

// trainOptions are the flags of metrix train. Most are fields of the embedded Request, which says what is trained, and of the embedded
// Runner, which starts the workers. The methods below also set the callbacks of both. The command begins in launched (traintasks.go),
// which calls train. Through the Runner, it also embeds launch.Settings, whose fields say how workers get their GPUs and cores.
type trainOptions struct {
	job.Request
	local.Runner
	devices devices.Count // --devices, the GPUs of each worker
	tasks   int           // --tasks; 0 leaves the number of tasks to the launcher
	address string        // --address, at which other tasks reach this one
	dryRun  bool
	json    bool
	verbose bool
	inPod   bool // This process is a pod of a Kubernetes Job that metrix job has made.

	share rendezvous.Job // the launcher's job, of which this process is a task
}

// newTrain builds the command metrix train.
func newTrain() *cobra.Command {
	var o trainOptions
	cmd := &cobra.Command{
		Use:   "train RECIPE|FOLDER",
		Short: "Train on a folder of images, or a recipe",
		Long: `train FOLDER trains on images that are labelled by folder, by file name or in a table (docs/guides/data.md). It caches the
features of a frozen pretrained backbone, selects a head by validation, tests it on held-out images and refits it on all
(docs/guides/finetune.md). With --from, it fine-tunes all layers of an earlier run.

train RECIPE trains a recipe file, or a built-in recipe such as demo. It starts a NATS server, a coordinator and the
worker processes, shows progress, evaluates, and writes checkpoints, a step log and a report.

Training is bitwise reproducible; --workers changes only the speed. Failed workers are restarted. Ctrl-C saves a
checkpoint and stops, and --resume gives the same result as an uninterrupted run. A second Ctrl-C stops at once.
SIGTERM and a closed terminal save a checkpoint too. --resume=auto both begins and continues a run, for scripts and pods.

--resume can also change the number of workers, batch.gradient_cache, eval.recall and the keys of train (except the
number of steps with the cosine schedule); docs/guides/finetune.md has the whole list. To change anything else, start a new
run from the weights with --from.

Under srun, mpirun or torchrun --no-python, all tasks train one run in the shared folder --out, and resume it if it exists.
Without a launcher, start the command on each machine with --tasks N (docs/guides/cluster.md). SIGUSR1 writes a checkpoint.

'metrix help recipe' explains the keys of recipes.`,
		Example: `  metrix train photos
  metrix train photos --model timm/resnet50.a1_in1k
  metrix train photos --protocol known
  metrix train photos --pattern '^(.+)_\d+\.jpg$'
  metrix train photos --from runs/photos
  metrix train photos --out runs/photos --resume
  metrix train photos --workers 4 --dry-run
  metrix train demo
  metrix train finetune --data photos --devices 4 --set batch.gpus=4
  srun -N2 --gpus-per-node=4 --exclusive metrix train finetune --data photos --out runs/slurm --set batch.gpus=8`,
		Args: oneRecipe,
		RunE: func(cmd *cobra.Command, args []string) error { return o.launched(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.Func("set", "override a key of the recipe, `key=value`; may be repeated", cli.Setting(&o.Set))
	f.Func("workers", "`number` of worker processes (default: the recipe's workers; in each of several tasks, one for all its GPUs)", cli.Positive(&o.Workers))
	f.Func("devices", devices.DevicesUsage, o.devices.Parse)
	f.StringVar(&o.Out, "out", "", "output folder (default runs/NAME, or runs/NAME-2 and so on)")
	f.StringVar(&o.Data, "data", "", "folder of the dataset (default: the recipe's data.path, or generated images)")
	// These two add flags that stand for overrides of the recipe, such as --pattern and --model, and append those to o.Set.
	dataFlags(f, &o.Set)
	shortcutFlags(f, &o.Set)
	f.StringVar(&o.NATS, "nats", "", "use the NATS server at this URL instead of an embedded one")
	f.BoolVar(&o.Insecure, "insecure", false, cli.InsecureUsage)
	f.StringVar(&o.From, "from", "", "start a new run from the weights of a checkpoint: "+checkpointUsage)
	addResumeFlag(f, &o.Request)
	f.BoolVar(&o.dryRun, "dry-run", false, "print what the run would train and need, without training")
	f.BoolVar(&o.Explain, "explain", false, "with --dry-run, also print every key of the recipe and where its value came from")
	f.BoolVar(&o.json, "json", false, "print one JSON object at the end, and progress on standard error only")
	verboseFlag(f, &o.verbose)
	f.IntVar(&o.Restarts, "max-restarts", 3, "maximum number of worker restarts")
	f.Func("tasks", "`number` of metrix train commands, one on each machine, that make one run (default: the tasks of srun, mpirun or torchrun, or 1)", cli.Positive(&o.tasks))
	f.StringVar(&o.address, "address", "", rendezvous.AddressUsage)
	f.Var(&o.Transport, "transport", cli.TransportUsage)
	f.BoolVar(&o.inPod, "in-pod", false, "be a pod of a self-contained Job, and take flags from the environment")
	f.Lookup("in-pod").Hidden = true
	clockFlags(f, &o.Timeout, &o.CheckpointEvery) // --timeout and --checkpoint-every
	return cmd
}

// train prepares a job, and then prints its plan or runs it. Closing stop asks the run to stop. If stop is nil, train itself
// listens to signals while the job runs. A JSON object goes to stdout, and all else to view.
//
// The receiver is a copy, since a task of a launcher calls train again each time that it becomes the leader.
func (o trainOptions) train(ctx context.Context, stop <-chan struct{}, stdout io.Writer, view *printer) (err error) {
	if o.Explain && (!o.dryRun || o.Resume) {
		return cli.Usage(errors.New("--explain goes with --dry-run of a new run; a run that has begun takes every value from its recipe.yaml"))
	}
	o.Datasets = new(split.Opener) // It keeps the datasets that the job opens, until it is closed.
	defer o.Datasets.Close()

	// Signals must stay caught until the job is closed, or one could cut off the last upload of its output. Deferred calls run in reverse
	// order, so the release is deferred here, before j.Close. cli.Interrupts supplies the real function further down.
	releaseSignals := func() {}
	defer func() { releaseSignals() }()

	// A stop cancels the preparation at once. The training gets ctx and stop separately, so that it can save a checkpoint first.
	untilStop, cancel := cli.Until(ctx, stop)
	defer cancel()
	j, err := o.prepare(untilStop, view)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.Close(ctx)) }()

	// Changes is not empty if the folder has a finished run and the dataset has changed since. A pod refuses that, since a Kubernetes Job
	// that completes would pass the stored model off as a model of the changed images. The refusal names the data and the output
	// folder, and AnotherName is its remedy.
	if o.inPod && !j.Earlier.Changes.None() {
		return cli.Usage(j.Earlier.Changes.Refusal(j.Data, j.Stored.Address(j.Out), job.AnotherName))
	}
	machine := o.assignGPUs(j)
	expected := forecastOf(untilStop, j, machine, view)
	if o.dryRun {
		return o.printPlan(j, expected, stdout, view)
	}
	o.announce(expected, view)
	if stop == nil {
		// The first signal closes stop, and one that insists cancels ctx.
		ctx, stop, releaseSignals = cli.Interrupts(ctx)
	}
	return o.run(ctx, stop, j, stdout, view)
}

// prepare resolves the recipe and reads the dataset.
func (o *trainOptions) prepare(ctx context.Context, view *printer) (*job.Job, error) {
	if o.dryRun {
		o.Purpose = job.DryRun
	}
	// Fetching shows the progress of a model's download, by default on standard error. It goes through view instead on a terminal, where
	// it must share the live line of progress, and in tagged output, which is the log that metrix job reads.
	o.Fetching = fetching()
	if view.console != nil || view.tagged {
		o.Fetching = &download{counter: counter{view: view}}
	}

	// A terminal introduces the data and the model before the warnings about them, so it holds these back.
	var heldEvents []event.Event
	o.Events = view.Send
	if view.Shows(output.Summary) { // The output is the summary for a terminal.
		o.Events = func(e event.Event) { heldEvents = append(heldEvents, e) }
	}
	defer func() { view.events().Send(heldEvents...) }()

	readingCtx, end := view.stage(ctx, progress.ReadingData) // The stage is shown until end is called.
	j, err := job.Prepare(readingCtx, o.Request)
	end()
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, cli.ErrInterrupted
	case err != nil:
		return nil, err
	}
	j.Events = view.Send // The job has a copy of the request, whose Events may still hold events back.
	if !o.dryRun {
		_ = view.Show(introduction(j)...) // The run goes on if nobody reads about it.
	}
	return j, nil
}

// assignGPUs chooses the GPUs of the workers that start here, and returns what the job has of this machine.
func (o *trainOptions) assignGPUs(j *job.Job) job.Machine {
	// Cluster is set if this process leads the tasks of a launcher.
	isTask := o.Cluster != nil
	if !isTask { // A task has taken its GPUs before it met the others.
		o.takeGPUs(j.Recipe.Workers)
	}
	// Before the recipe was known, joinGPUs may have given all GPUs of a task to one worker. WorkerPerGPU says that this run cannot
	// train so, and each GPU then gets its own worker after all.
	if j.WorkerPerGPU {
		o.SplitsGPUs = true
		o.devices = 1
	}
	// FirstGPUs is set if the task shares its node with others, whose GPUs must not be reported as idle.
	return job.Machine{Devices: o.devices, Cores: o.Cores, Tasks: isTask, Shared: o.FirstGPUs != nil}
}

// forecast is what a job can expect on a machine.
type forecast struct {
	machine  job.Machine
	advice   []string         // advice names the settings that suit the machine badly.
	duration *dryrun.Duration // duration is nil if it cannot be estimated.
	nodes    *dryrun.Nodes    // nodes is nil unless GPUs of several nodes train.
}

// estimating is the text of the live line while the speed of this machine is measured.
const estimating = "estimating the time"

// forecastOf estimates a job on a machine. That may need a short measurement, which view shows as a stage.
func forecastOf(ctx context.Context, j *job.Job, machine job.Machine, view *printer) forecast {
	ctx, end := view.stage(ctx, estimating)
	defer end()
	return forecast{machine: machine, advice: j.Advice(ctx, machine), duration: j.Duration(ctx, machine), nodes: j.PlannedNodes(ctx)}
}

// printPlan ends a dry run. If the run could not begin (j.Fault), it prints the plan and then returns that error.
func (o *trainOptions) printPlan(j *job.Job, expected forecast, stdout io.Writer, view *printer) error {
	plan := *j.Needs // Needs is the job's plan, of which a copy is completed with what depends on this machine.
	plan.Time = expected.duration
	plan.Nodes = expected.nodes
	plan.Advice = slices.Concat(plan.Advice, expected.advice)
	var err error
	if o.json {
		err = printJSON(stdout, plan)
	} else {
		// Host describes this machine for the check of memory, and Terms has the wording for a terminal or a pipe.
		err = view.Show(plan.Report(j.Host(expected.machine), view.Terms())...)
	}
	return errors.Join(err, cli.Usage(j.Fault)) // Usage keeps nil as it is.
}

// announce shows how long the run will take, and the advice on this machine.
func (o *trainOptions) announce(expected forecast, view *printer) {
	if expected.duration != nil {
		view.Send(event.Field("time", expected.duration.String()))
	}
	for _, text := range expected.advice {
		view.Send(event.Advice(text))
	}
	o.Shown = expected.advice // The workers may give the same advice, which is then not shown again.
}

// run trains a prepared job, with a dashboard beside it, and reports the result.
func (o *trainOptions) run(ctx context.Context, stop <-chan struct{}, j *job.Job, stdout io.Writer, view *printer) error {
	o.Notes = view.notes       // These are the events so far, which the Runner stores in the output folder for the report.
	o.Board = new(watch.Board) // The board is the state that the dashboard shows.
	// InProcess means that another Go program trains in its own process, and it serves no page.
	if !o.InProcess {
		closePage := openPage(o.Board, view)
		defer closePage()
	}
	o.feedDashboard(j, view)

	// Execute, a method of the Runner, trains the job's runs. The last is the recipe's own, whose report ends the dashboard.
	runs, err := o.Execute(ctx, stop, j, view)
	if len(runs) > 0 {
		defer o.Board.Finish(rundir.ReportFile(runs[len(runs)-1].Out))
	}
	if o.inPod && errors.Is(err, launch.ErrFailed) {
		err = cli.Usage(err) // Kubernetes does not repeat a pod that ends with this exit code.
	}
	var style conclusionStyle
	if o.json {
		style.json = stdout
	}
	// conclude writes the report page and shows the result or the error. It must do so after an interruption too.
	return view.conclude(context.WithoutCancel(ctx), j, runs, err, style)
}

// feedDashboard gives the dashboard the warnings and the command that continues the run, and updates both when more is known.
func (o *trainOptions) feedDashboard(j *job.Job, view *printer) {
	warn := func(e event.Event) { o.Board.Warn(usertext.Capital(e.Sentence())) }
	for _, e := range view.notes.Warnings() {
		warn(e)
	}
	if o.Cluster != nil { // The number of GPUs is known only when all tasks have arrived.
		o.Assembled = func(gpus int) { // The Runner calls it then.
			// Each turns every text into an event of the kind Advice.
			for _, e := range event.Advice("").Each(j.AdviceForTasks(gpus)...) {
				view.Send(e)
				warn(e)
			}
		}
	}
	o.Board.ContinueWith(o.continuation())
	// Once the output folder holds the run, the command that continues it is one that resumes that folder. The Runner calls
	// Recorded then, and resuming returns the flags to add.
	o.Recorded = func(out string) { o.Board.ContinueWith(o.continuation(o.resuming(out)...)) }
}
