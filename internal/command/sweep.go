package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/runner/local"
	"github.com/metrixml/metrix/internal/runner/sweep"
)

// sweepOptions are the flags of metrix sweep. The Grid says what is trained, and has the methods that list, check and train the rows.
// The Runner says how the processes of a run are started, and executes one run.
//
// The Grid has Seeds, Parallel, Values and Tasks, and embeds a job.Request with Set, Data, Out, Workers, Purpose, Datasets, Events and
// Fetching. The Runner has NATS, Volatile and Board, and embeds launch.Settings with Restarts, Timeout and Shown. A row is one recipe at
// one point of the grid, and has a run for each seed.
type sweepOptions struct {
	sweep.Grid
	local.Runner
	json, dryRun, verbose bool
}

// newSweep builds the command metrix sweep. The sweep calls TryGPU for the GPUs of a run that has failed, to see whether they still work.
func newSweep() *cobra.Command {
	o := sweepOptions{Grid: sweep.Grid{Seeds: 3, Parallel: 1, TryGPU: tryGPU}}
	cmd := &cobra.Command{
		Use:   "sweep RECIPES...",
		Short: "Run a grid search over recipes, hyperparameters and seeds",
		Long: `sweep runs a hyperparameter grid search: every recipe with every combination of the --grid values and the seeds
1 to N. Each run has its own folder below --out, and --parallel trains several at once. After each run, it updates a table with
the test scores of the final models, as mean and standard deviation over seeds: table.md, table.csv, table.tex (LaTeX),
table.json, table.svg and table.png. Where the runs validate, the validation Recall@1 chooses the best row.

paper/sop, paper/cub, paper/cars and paper/inshop each stand for the 12 recipes of a table of the Metrix paper, and
published/sop for ten published recipes on Stanford Online Products. These built-in sweeps verify the images first.
A recipe's published scores are printed beside its own, if the dataset is the one that they were published for.

Ctrl-C saves a checkpoint and stops. Repeat the command to resume, optionally with more seeds, recipes or grid values;
finished runs are skipped, and other data is refused. If a run fails, the table says why, the others continue,
and the exit code is 1.

Under srun, mpirun or torchrun --no-python, the tasks share the runs in --out. If a task is lost, another resumes its run.`,
		Example: `  metrix sweep finetune --data photos --seeds 3 --grid mix.level=none,embed
  metrix sweep paper/sop --data SOP --parallel 8 --out runs/sop
  srun metrix sweep paper/sop --data SOP --out runs/sop
  metrix sweep published/sop --dry-run
  metrix sweep demo --grid mix.weight=0.2,0.4 --grid mix.alpha=1,2`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.sweep(cmd, args) },
	}
	f := cmd.Flags()
	f.Func("seeds", "train every row of the table with the seeds 1 to `N` (default 3, or 1 for a built-in sweep such as paper/sop)", cli.Positive(&o.Seeds))
	f.Func("parallel", "`number` of runs at the same time, each with a free GPU of its own or its share of the cores (default 1)", cli.Positive(&o.Parallel))
	f.StringArrayVar(&o.Values, "grid", nil, "values to try for a key of the recipes, `key=a,b,c`; if repeated, all combinations are trained")
	f.Func("set", "override a key of all recipes, `key=value`; may be repeated", cli.Setting(&o.Set))
	f.Func("workers", "`number` of worker processes of a run (default: the recipe's workers)", cli.Positive(&o.Workers))
	f.StringVar(&o.Out, "out", "runs/sweep", "folder of the runs and the table")
	dataFlags(f, &o.Set)
	shortcutFlags(f, &o.Set)
	verboseFlag(f, &o.verbose)
	f.StringVar(&o.Data, "data", "", "folder of the dataset (default: each recipe's data.path, or generated images)")
	f.StringVar(&o.NATS, "nats", "", "use the NATS server at this URL instead of embedded ones")
	f.BoolVar(&o.Insecure, "insecure", false, cli.InsecureUsage)
	f.BoolVar(&o.dryRun, "dry-run", false, "estimate the hours, memory and disk space of the runs that are left, without training")
	f.BoolVar(&o.json, "json", false, "print the table as one JSON object, and progress on standard error only")
	f.IntVar(&o.Restarts, "max-restarts", 3, "maximum number of worker restarts in a run")
	clockFlags(f, &o.Timeout, &o.CheckpointEvery)
	return cmd
}

// sweep is metrix sweep. It expands the recipes and the grid into the rows of the table, each with one run per seed, and checks every
// row before anything is trained. It then prints an estimate, or trains the unfinished runs and prints the table.
func (o *sweepOptions) sweep(cmd *cobra.Command, paths []string) (err error) {
	o.Tasks = tasksOfSweep()
	if o.dryRun && o.Tasks.Rank > 0 { // Task 0 alone prints the estimate.
		return nil
	}
	// With several tasks, the coordinators keep their state in memory, since a network file system can keep the lock of a lost node.
	o.Volatile = o.Tasks.Size > 1
	o.InCluster = o.Tasks.InCluster() // A launcher or a scheduler has started this process, and has allocated its GPUs.
	var skippedNote string            // a note on the folders of other users
	if !cmd.Flags().Changed("out") {
		o.Out, skippedNote = rundir.DefaultOfSweep() // runs/sweep, or runs/sweep-2 and so on if that is another user's
	}
	// If --out is in an object store, OpenMirror replaces o.Out by a local folder. Discard removes that folder without uploading it,
	// since its copies may be older than the files in the store. For a folder on a disk, stored is nil, and its methods still work.
	stored, err := rundir.OpenMirror(cmd.Context(), &o.Out)
	if err != nil {
		return cli.Usage(err)
	}
	defer func() { err = errors.Join(err, stored.Discard(cmd.Context())) }()
	// A built-in sweep has one seed by default.
	if sweep.HasTable(paths, o.Data) && !cmd.Flags().Changed("seeds") {
		o.Seeds = 1
	}
	view := newPrinter(cmd, o.json).fitToScreen(o.verbose) // With --json it writes to standard error.
	o.connectOutput(view)
	o.Datasets = new(split.Opener) // It keeps the datasets that the rows open, until it is closed.
	defer o.Datasets.Close()
	if skippedNote != "" {
		o.Events.Noticef("%s", skippedNote)
	}
	if o.dryRun {
		o.Purpose = job.DryRun
	} else if o.NATS != "" {
		if err := o.tryNATS(cmd.Context()); errors.Is(err, cli.ErrUnencrypted) { // Every run would fail with this error; others may pass.
			return err
		}
	}
	plan, err := o.plan(cmd, paths, stored, view)
	if err != nil {
		return err
	}
	if o.dryRun {
		return o.printEstimate(cmd, plan, view)
	}
	for _, text := range o.Shown { // plan has collected these warnings, which are shown only now.
		_ = view.Show(output.Warning("Note: ", text)) // The sweep goes on if nobody reads about it.
	}
	if err := o.prepareFolder(cmd, plan); err != nil {
		return err
	}
	return o.trainRuns(cmd, plan.rows, stored, view)
}

// tasksOfSweep returns the launcher's job whose tasks share the sweep. It is the zero value for a command that works alone: one that
// was typed into the shell of srun --pty, or whose launcher variables describe no job.
func tasksOfSweep() rendezvous.Job {
	tasks, err := rendezvous.Detect(os.Getenv, 0) // 0 stands for the flag --tasks, which a sweep does not have.
	if err != nil || tasks.Terminal && rendezvous.InShell() {
		return rendezvous.Job{}
	}
	return tasks
}

// connectOutput says where the events, the downloads and the progress of the sweep are shown.
func (o *sweepOptions) connectOutput(view *printer) {
	// RunEvents gets the events of each run as it is prepared, most of which repeat those from the check of its row. Only a terminal
	// gets them, since its renderer drops repetitions.
	if view.Shows(output.Summary) {
		o.RunEvents = view.Send
		view.noLive = o.Parallel > 1 // Parallel runs cannot share the one live line of progress.
	}
	o.Events = view.events().Once() // The rows have many events in common, and each is shown once.
	o.Fetching = fetching()         // the progress of a model's download, on standard error
	o.Board = new(watch.Board)      // the state that the dashboard shows
}

// sweepPlan has the rows of a sweep, after they were checked.
type sweepPlan struct {
	rows []*report.Row
	jobs []*job.Job // the job that has checked each row
	// otherTable is an earlier table in the folder that has finished runs which the new table would lose. It may be nil.
	otherTable *report.OtherTable
}

// plan expands the recipes and the grid into rows, and checks each. It also sets Shown to the warnings and the advice about the rows,
// which the runs then do not repeat.
func (o *sweepOptions) plan(cmd *cobra.Command, paths []string, stored *rundir.Mirror, view *printer) (p sweepPlan, err error) {
	// watching gives a context under which long work shows its progress.
	p.rows, err = o.Rows(watching(cmd), paths, stored)
	if err != nil {
		return p, cli.Usage(err)
	}
	for _, row := range p.rows {
		j, err := o.Check(watching(cmd), row)
		if err != nil {
			return p, fmt.Errorf("%s: %w", row.Name, err)
		}
		p.jobs = append(p.jobs, j)
		runtime.GC() // The row's split is garbage now. A collection while it was live would let the heap grow to several times its size.
	}
	p.otherTable, err = report.FindOtherTable(cmd.Context(), stored, o.Out, p.rows)
	if err != nil {
		return p, err
	}
	if p.otherTable != nil {
		view.events().Noticef("%s", p.otherTable.Note())
	}
	// Confounds warns of rows that differ in more than the user has varied.
	o.Shown = append(report.Confounds(p.rows), o.Advice(watching(cmd), p.rows, p.jobs)...)
	return p, nil
}

// printEstimate ends a dry run. That fails after the estimate if a run could not start on this machine.
func (o *sweepOptions) printEstimate(cmd *cobra.Command, p sweepPlan, view *printer) (err error) {
	estimate := o.Estimate(watching(cmd), p.rows, p.jobs)
	estimate.Advice = append(estimate.Advice, o.Shown...)
	if o.json {
		err = printJSON(cmd.OutOrStdout(), estimate)
	} else {
		err = view.Show(estimate.Report()...)
	}
	for _, j := range p.jobs {
		err = cmp.Or(err, cli.Usage(j.Fault)) // Fault is why a real run could not start, or nil, which Usage keeps.
	}
	return err
}

// prepareFolder makes the output folder, and copies the table of another sweep aside. Before its first run, a built-in sweep such as
// paper/sop also decodes all images, to find a damaged download before days of training.
func (o *sweepOptions) prepareFolder(cmd *cobra.Command, p sweepPlan) error {
	builtIn := slices.IndexFunc(p.rows, func(r *report.Row) bool { return r.InBuiltInSweep }) // the first row of a built-in sweep, or -1
	if builtIn >= 0 && !rundir.Holds(p.rows[builtIn].Runs[0].Out) {                           // Its first run has not begun.
		if err := o.Verify(watching(cmd), p.rows[builtIn]); err != nil {
			return err
		}
	}
	if err := rundir.Make(o.Out); err != nil {
		return err
	}
	if p.otherTable == nil {
		return nil
	}
	return p.otherTable.CopyAside(cmd.Context())
}

// trainRuns trains the unfinished runs of the rows, with a dashboard beside them, and prints the table.
func (o *sweepOptions) trainRuns(cmd *cobra.Command, rows []*report.Row, stored *rundir.Mirror, view *printer) error {
	ctx, stop, release := cli.Interrupts(cmd.Context()) // The first signal closes stop, and one that insists cancels ctx.
	defer release()
	closePage := openPage(o.Board, view) // serves the dashboard
	defer closePage()
	// view.beside makes a printer for one of several goroutines, which puts a prefix before its lines. All of them share this lock.
	var screen sync.Mutex
	o.Events = view.forGoroutine(&screen, "").Send
	allRuns, unfinishedRuns := len(rows)*o.Seeds, o.Left(rows)
	switch {
	case unfinishedRuns == 0:
		view.events().Infof("\nNothing was trained: every run in %s had already finished, and these are the results.", stored.Address(o.Out))
	case unfinishedRuns < allRuns:
		view.events().Infof("\n%d of the %d runs had already finished, and are not trained again.", allRuns-unfinishedRuns, allRuns)
	}
	if o.NATS != "" {
		o.TryNATS = o.tryNATS // The sweep can then tell an outage of the user's server from the failure of a run.
	}
	var trainedNames sync.Map // a set and not a counter, since a run is repeated after an outage
	// Train calls the function for each run that this process trains, possibly for several at once. share has the run's part of the
	// machine, and its Beside says that other runs train at the same time.
	table, err := o.Train(ctx, stop, rows, stored, o.Settings, func(j *job.Job, name string, share launch.Settings) error {
		trainedNames.Store(name, true)
		runner, runView := o.Runner, view
		runner.Settings = share
		if share.Beside {
			runView = view.forGoroutine(&screen, "["+name+"] ")
		}
		runs, err := runner.Execute(ctx, stop, j, runView)
		// conclude writes the run's report page and shows its result, in one line on a terminal. It returns the run's error.
		return runView.conclude(cmd.Context(), j, runs, err, conclusionStyle{inSweep: true})
	})
	if err != nil {
		return err
	}
	tableFile := stored.Address(report.TableFile(o.Out, "md"))
	trainedHere := 0
	for range trainedNames.Range {
		trainedHere++
	}
	switch {
	// Task 0 prints the table of a shared sweep. Another task does so only if it has trained all runs.
	case o.Tasks.Rank > 0 && trainedHere < unfinishedRuns:
		view.events().Infof("task %d has trained %d run(s); the table is %s", o.Tasks.Rank, trainedHere, tableFile)
	case o.json: // The verdict still goes to standard error, unless that is a terminal.
		err = errors.Join(view.Show(output.Conclusion(table.Result).For(output.Detail)), printJSON(cmd.OutOrStdout(), table))
	default:
		err = view.Show(sweepReport(table, tableFile)...)
	}
	if n := table.Failed(); err == nil && n > 0 {
		err = fmt.Errorf("%d of %d runs failed; %s says why; repeat the command to try them again", n, allRuns, tableFile)
	}
	return err
}

// tryNATS returns an error if the server of --nats does not answer.
func (o *sweepOptions) tryNATS(context.Context) error {
	nc, err := cli.ConnectNATS(o.NATS, "metrix sweep", o.NATSOptions()...)
	if err == nil {
		nc.Close()
	}
	return err
}
