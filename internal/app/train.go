package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/training/dryrun"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/recipe"
)

// trainOptions are the flags of metrix train.
type trainOptions struct {
	recipeOptions
	runner
	explain bool
	tasks   int
	address string
	from    string
	dryRun  bool
	missing error // why the network from which a dry run would begin cannot be had
}

func newTrain() *cobra.Command {
	var o trainOptions
	cmd := &cobra.Command{
		Use:   "train RECIPE|FOLDER",
		Short: "Train on a folder of images, or a recipe",
		Long: `train FOLDER trains on images that are labelled by folder, by file name or in a table (docs/data.md). It caches the
features of a frozen pretrained backbone, selects a head by validation, tests it on held-out images and refits it on all
(docs/finetune.md). With --from, it fine-tunes all layers of an earlier run.

train RECIPE trains a recipe file, or a built-in recipe such as demo. It starts a NATS server, a coordinator and the
worker processes, shows progress, evaluates, and writes checkpoints, a step log and a report.

Training is bitwise reproducible; --workers changes only the speed. Failed workers are restarted. Ctrl-C saves a
checkpoint and stops, and --resume gives the same result as an uninterrupted run. A second Ctrl-C stops at once.

--resume can also change the number of workers, eval.recall and the keys of train (except the number of steps with
the cosine schedule). To change anything else, start a new run from the weights with --from.

Under srun, mpirun or torchrun --no-python, all tasks train one run in the shared folder --out, and resume it if it exists.
Without a launcher, start the command on each machine with --tasks N (docs/cluster.md). SIGUSR1 writes a checkpoint.

It prints the URL of a live dashboard with curves, workers and sample neighbours.
'metrix help recipe' explains the keys of recipes.`,
		Example: `  metrix train photos
  metrix train photos --protocol known
  metrix train photos --pattern '^(.+)_\d+\.jpg$'
  metrix train photos --from runs/photos
  metrix train demo
  srun metrix train demo --out runs/demo
  metrix train recipes/icons.yaml --data DIR --workers 2 --out runs/icons
  metrix train recipes/icons.yaml --data DIR --set optimizer.lr=1e-4 --set mix.level=none
  metrix train recipes/icons.yaml --data DIR --out runs/icons --resume
  metrix train recipes/icons.yaml --data DIR --from runs/icons --set optimizer.lr=1e-4 --out runs/icons-b
  metrix train recipes/icons.yaml --data DIR --workers 4 --dry-run`,
		Args: oneRecipe,
		RunE: func(cmd *cobra.Command, args []string) error { return o.launched(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.Func("set", "override a key of the recipe, `key=value`; may be repeated", cli.Setting(&o.set))
	f.Func("workers", "`number` of worker processes (default: the recipe's workers; in each of several tasks, one for each of its GPUs)", cli.Positive(&o.workers))
	f.Func("devices", engines.DevicesUsage, o.devices.Parse)
	f.StringVar(&o.out, "out", "", "output folder (default runs/NAME, or runs/NAME-2 and so on)")
	f.StringVar(&o.data, "data", "", "folder of the dataset (default: the recipe's data.path, or generated images)")
	o.dataFlags(f)
	f.StringVar(&o.nats, "nats", "", "use the NATS server at this URL instead of an embedded one")
	f.StringVar(&o.from, "from", "", "start a new run from the weights of a checkpoint: "+checkpointUsage)
	f.BoolVar(&o.resume, "resume", false, "resume the run in the output folder")
	f.BoolVar(&o.dryRun, "dry-run", false, "print what the run would train and need, without training")
	f.BoolVar(&o.explain, "explain", false, "with --dry-run, also print every key of the recipe and where its value came from")
	f.BoolVar(&o.json, "json", false, "print one JSON object at the end, and progress on standard error only")
	f.IntVar(&o.Restarts, "max-restarts", 3, "maximum number of worker restarts")
	f.Func("tasks", "`number` of metrix train commands, one on each machine, that make one run (default: the tasks of srun, mpirun or torchrun, or 1)", cli.Positive(&o.tasks))
	f.StringVar(&o.address, "address", "", rendezvous.AddressUsage)
	clockFlags(f, &o.Timeout, &o.CheckpointEvery)
	return cmd
}

// train does the work of the command. stop is nil unless the caller listens to signals.
func (o *trainOptions) train(ctx context.Context, stop <-chan struct{}, cmd *cobra.Command, arg string) (err error) {
	if o.explain && (!o.dryRun || o.resume) {
		return cli.Usage(errors.New("--explain goes with --dry-run of a new run; a run that has begun takes every value from its recipe.yaml"))
	}
	say := newPrinter(cmd, o.json)
	o.planning = o.dryRun
	if o.stored, err = rundir.OpenMirror(ctx, &o.out); err != nil {
		return cli.Usage(err)
	}
	defer func() { err = errors.Join(err, o.stored.Close(cmd.Context())) }()
	if o.requeues {
		o.resume, say.again = rundir.Holds(o.out), "repeat the command"
	}
	path, err := o.takeImages(arg)
	if err != nil {
		return cli.Usage(err)
	}
	if text := taken(arg, path); text != "" {
		say.line("%s", text)
	}
	r, err := o.read(path)
	if err != nil {
		return cli.Usage(err)
	}
	if o.out == "" {
		o.out = rundir.Default(r.Name, o.resume)
		if !o.resume {
			o.unnamed = r.Name
		}
	}
	if old, _ := rundir.Begun(o.out); o.resume && old != nil { // rundir.Check says what is wrong
		o.asBegun(r, old, path)
	}
	if o.dryRun {
		return o.plan(cmd, r)
	}
	if err := rundir.Check(o.out, r, o.resume); err != nil {
		return cli.Usage(err)
	}
	if o.fewer != "" {
		say.line("%s", o.fewer)
	}
	switch {
	case r.Workers >= o.workers:
	case r.Model.Norm == "batch" && r.Model.BatchNorm == "live":
		say.line("%d workers are started, not %d: batch norm uses per-shard statistics, and the shards must not be smaller. A larger batch.classes, "+
			"or model.norm group, allows more workers.", r.Workers, o.workers)
	default:
		say.line("%d workers are started, not %d: that is batch.shards, whose default on GPUs makes large shards. Set it, or a larger batch.classes, for more.", r.Workers, o.workers)
	}
	j, err := o.prepare(ctx, r, o.begun(), o.resume, say)
	if err == nil && o.resume {
		err = o.checkLength(ctx, j.steps)
	}
	if err != nil {
		return err
	}
	for _, note := range slices.Concat(o.memoryAdvice(r, j.needs), o.gpuAdvice(ctx, r, j.data), o.otherEngine(r)) {
		say.line("Note: %s", note)
	}
	if stop == nil {
		var release func()
		ctx, stop, release = cli.Interrupts(ctx)
		defer release()
	}
	if o.board = new(watch.Board); !o.inProcess {
		defer o.openPage(say)()
	}
	return o.do(ctx, stop, cmd, j, say)
}

// read reads the recipe of a run that begins, goes on, or is only planned.
func (o *trainOptions) read(path string) (*recipe.Recipe, error) {
	if o.resume { // the run knows from what it began
		if r, err := recipe.Load(path, o.settings()...); err == nil {
			return r, nil
		}
	}
	r, err := o.load(path, o.from)
	if err == nil || !o.dryRun {
		return r, err
	}
	plain, failed := recipe.LoadWith(o.complete, path, o.settings()...)
	if failed != nil {
		return nil, err
	}
	o.missing = err // the plan is the same without it
	return plain, nil
}

// plan prints what a run would do.
func (o *trainOptions) plan(cmd *cobra.Command, r *recipe.Recipe) error {
	data, train, err := dryrun.Count(o.data, r)
	if err != nil {
		return cli.Usage(err)
	}
	d, err := dryrun.Of(r, titles(r), data, train)
	if err != nil {
		return cli.Usage(err)
	}
	d.Advice = slices.Concat(d.Advice, o.memoryAdvice(r, d), o.gpuAdvice(cmd.Context(), r, data.Folder))
	if o.explain {
		d.Origins = o.origins
	}
	fault := o.fault(r)
	if data.Assumed != "" { // it could not begin anyway
		if fault != nil {
			d.Advice, fault = append(d.Advice, usererror.Sentence(fault)), nil
		}
	} else if text := trainset.Repeated(r.Batch.Images, train); text != "" {
		d.Advice = append(d.Advice, text)
	}
	if o.json {
		err = printJSON(cmd.OutOrStdout(), d)
	} else {
		err = d.Print(cmd.OutOrStdout())
	}
	return errors.Join(err, cli.Usage(fault))
}

// memoryAdvice warns of a run on this machine's CPU that exceeds its memory. The estimate holds neither for GPUs nor for the tasks of a job.
func (o *trainOptions) memoryAdvice(r *recipe.Recipe, d *dryrun.Plan) []string {
	if o.cluster != nil || r.Engine.Name == "xla" || engines.OnGPU(r) {
		return nil
	}
	m := engines.ReadMachine(os.DirFS("/"))
	return d.OutOfMemory(r.Workers, cmp.Or(m.LimitBytes, m.MemoryBytes))
}

// fault is why a run would not begin here: its network or its engine.
func (o *trainOptions) fault(r *recipe.Recipe) error {
	if o.missing != nil {
		return o.missing
	}
	if err := checkPretrained(r, &printer{out: io.Discard}); err != nil {
		return err
	}
	return engines.Check(r)
}

// checkLength refuses to resume a run that has done more steps than it is to have now.
func (o *trainOptions) checkLength(ctx context.Context, steps int64) error {
	path, err := o.stored.After(ctx, o.out, steps)
	if err == nil && path != "" {
		err = fmt.Errorf("the recipe has %d steps, but the run in %s has done more: its newest checkpoint is %s; set train.steps to at least as many",
			steps, o.stored.Address(o.out), path)
	}
	return cli.Usage(err)
}
