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
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/runner/local"
)

// trainOptions are the flags of metrix train.
type trainOptions struct {
	job.Request
	local.Runner
	devices devices.Count
	tasks   int
	address string
	dryRun  bool
	json    bool
	verbose bool
	inPod   bool

	share rendezvous.Job // of which this is a task
}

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
	clockFlags(f, &o.Timeout, &o.CheckpointEvery)
	return cmd
}

// train does the work of the command. stop is nil unless the caller listens to signals.
func (o trainOptions) train(ctx context.Context, stop <-chan struct{}, out io.Writer, say *printer) (err error) {
	if o.Explain && (!o.dryRun || o.Resume) {
		return cli.Usage(errors.New("--explain goes with --dry-run of a new run; a run that has begun takes every value from its recipe.yaml"))
	}
	if o.Datasets, o.Fetching, o.Say = new(split.Opener), fetching(), say.line; o.dryRun {
		o.Purpose = job.DryRun
	}
	defer o.Datasets.Close()
	release := func() {}
	defer func() { release() }() // A signal must not cut off the last upload.
	if say.console != nil || say.tagged {
		o.Fetching = &download{counter: counter{say: say}}
	}
	o.Notes = say.notes
	preparing, cancel := cli.Until(ctx, stop)
	defer cancel()
	j, err := o.prepare(preparing, say)
	if err != nil && preparing.Err() != nil {
		return cli.ErrInterrupted
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.Close(ctx)) }()
	if o.inPod && !j.Earlier.Changes.None() { // a complete Job would pass the old model off as one of these images
		return cli.Usage(j.Earlier.Changes.Refusal(j.Data, j.Stored.Address(j.Out), job.AnotherName))
	}
	if o.Cluster == nil { // the recipe says how many workers start here
		o.takeGPUs(j.Recipe.Workers)
	}
	if j.WorkerPerGPU {
		o.SplitsGPUs = true
		o.devices = 1
	}
	machine := job.Machine{Devices: o.devices, Cores: o.Cores, Tasks: o.Cluster != nil, Shared: o.FirstGPUs != nil}
	measuring, end := say.stage(preparing, estimating)
	advice, expected := j.Advice(measuring, machine), j.Duration(measuring, machine)
	nodes := j.PlannedNodes(measuring)
	end()
	if plan := *j.Needs; o.dryRun {
		plan.Time, plan.Nodes = expected, nodes
		if plan.Advice = slices.Concat(plan.Advice, advice); o.json {
			return errors.Join(printJSON(out, plan), cli.Usage(j.Fault))
		}
		if say.brief {
			say.plan(&plan, j.Host(machine))
			return cli.Usage(j.Fault)
		}
		return errors.Join(plan.Print(out), cli.Usage(j.Fault))
	}
	if expected != nil {
		say.field("time", expected.String())
	}
	for _, note := range advice {
		say.Tell(event.Advice(note))
	}
	o.Told = advice
	if stop == nil {
		ctx, stop, release = cli.Interrupts(ctx)
	}
	if o.Board = new(watch.Board); !o.InProcess {
		defer openPage(o.Board, say)()
	}
	o.Board.ContinueWith(o.continuation())
	for _, e := range say.notes.Warnings() {
		o.Board.Warn(usertext.Capital(e.Sentence()))
	}
	if machine.Tasks {
		o.Assembled = func(gpus int) {
			for _, note := range j.AdviceForTasks(gpus) {
				e := event.Advice(note)
				say.Tell(e)
				o.Board.Warn(usertext.Capital(e.Sentence()))
			}
		}
	}
	o.Recorded = func(out string) { o.Board.ContinueWith(o.continuation(o.resuming(out)...)) }
	runs, err := o.Execute(ctx, stop, j, say)
	if len(runs) > 0 {
		defer o.Board.Finish(rundir.ReportFile(runs[len(runs)-1].Out))
	}
	if o.inPod && errors.Is(err, launch.ErrFailed) { // so the Job does not try again
		err = cli.Usage(err)
	}
	if !o.json {
		out = nil
	}
	return say.conclude(context.WithoutCancel(ctx), j, runs, err, out)
}

// prepare is job.Prepare. A brief printer shows the data and the model before the warnings about them.
func (o trainOptions) prepare(ctx context.Context, say *printer) (*job.Job, error) {
	var held []event.Event
	o.Tell = say.Tell
	if say.brief {
		o.Tell = func(e event.Event) { held = append(held, e) }
	}
	ctx, end := say.stage(ctx, progress.ReadingData)
	j, err := job.Prepare(ctx, o.Request)
	end()
	if err == nil {
		j.Tell = say.Tell
	}
	if err == nil && !o.dryRun {
		say.introduce(j)
	}
	for _, e := range held {
		say.Tell(e)
	}
	return j, err
}
