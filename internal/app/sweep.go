package app

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/recipe"
)

// sweepOptions are the flags of metrix sweep.
type sweepOptions struct {
	gridOptions
	runner // out is the folder of all runs
}

func newSweep() *cobra.Command {
	o := sweepOptions{gridOptions: gridOptions{seeds: 3}}
	cmd := &cobra.Command{
		Use:   "sweep RECIPES...",
		Short: "Run a grid search over recipes, hyperparameters and seeds, and write a table of results",
		Long: `sweep runs a hyperparameter grid search: every recipe with every combination of the --grid values and the seeds
1 to N. Runs are trained sequentially, each in its own folder below --out. After each run, it updates a table with
the mean and standard deviation over seeds: table.md, table.json, table.svg and table.png.

Ctrl-C saves a checkpoint and stops. Repeat the command to resume, optionally with more seeds, recipes or grid values;
finished runs are skipped. If a run fails, the table says why, the others continue, and the exit code is 1.`,
		Example: `  metrix sweep recipes/icons.yaml --data DIR --seeds 3 --grid mix.level=none,embed
  metrix sweep recipes/sop/*.yaml --data SOP --seeds 5 --out runs/table
  metrix sweep recipes/icons.yaml --data DIR --grid mix.weight=0.2,0.4 --grid mix.alpha=1,2`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.sweep(cmd, args) },
	}
	f := cmd.Flags()
	f.Func("seeds", "train every row of the table with the seeds 1 to `N` (default 3)", cli.Positive(&o.seeds))
	f.StringArrayVar(&o.grid, "grid", nil, "values to try for a key of the recipes, `key=a,b,c`; if repeated, all combinations are trained")
	f.Func("set", "override a key of all recipes, `key=value`; may be repeated", cli.Setting(&o.set))
	f.Func("workers", "`number` of worker processes of a run (default: the recipe's workers)", cli.Positive(&o.workers))
	f.StringVar(&o.out, "out", "runs/sweep", "folder of the runs and the table")
	o.dataFlags(f)
	f.StringVar(&o.data, "data", "", "folder of the dataset (default: each recipe's data.path, or generated images)")
	f.StringVar(&o.nats, "nats", "", "use the NATS server at this URL instead of embedded ones")
	f.BoolVar(&o.json, "json", false, "print the table as one JSON object, and progress on standard error only")
	f.IntVar(&o.Restarts, "max-restarts", 3, "maximum number of worker restarts in a run")
	clockFlags(f, &o.Timeout, &o.CheckpointEvery)
	return cmd
}

func (o *sweepOptions) sweep(cmd *cobra.Command, paths []string) (err error) {
	if o.stored, err = rundir.OpenMirror(cmd.Context(), &o.out); err != nil {
		return cli.Usage(err)
	}
	defer func() { err = errors.Join(err, o.stored.Close(cmd.Context())) }()
	rows, err := o.rows(paths, o.out, o.stored)
	if err != nil {
		return cli.Usage(err)
	}
	say := newPrinter(cmd, o.json)
	say.again = "repeat the command"
	for _, row := range rows {
		if err := o.prepareRow(cmd.Context(), row, say); err != nil {
			return fmt.Errorf("%s: %w", row.Name, err)
		}
	}
	if err := rundir.Make(o.out); err != nil {
		return err
	}
	ctx, stop, release := cli.Interrupts(cmd.Context())
	defer release()
	defer o.openPage(say)()
	err = o.runAll(ctx, stop, cmd, rows, say)
	table := report.Tabulate(rows)
	if saveErr := table.Save(o.out); saveErr != nil {
		return errors.Join(err, saveErr)
	}
	if err != nil {
		return err
	}
	page := o.stored.Address(report.TableFile(o.out, "md"))
	if o.json {
		err = printJSON(cmd.OutOrStdout(), table)
	} else {
		err = say.sweepTable(table, page)
	}
	if n := table.Failed(); err == nil && n > 0 {
		err = fmt.Errorf("%d of %d runs failed; %s says why; repeat the command to try them again", n, len(rows)*o.seeds, page)
	}
	return err
}

// prepareRow readies a row's data and finds out which of its runs are done.
func (o *sweepOptions) prepareRow(ctx context.Context, row *report.Row, say *printer) error {
	j, err := o.prepare(ctx, row.Runs[0].Recipe, "", false, say)
	if err != nil {
		return err
	}
	row.Data, row.Steps = j.data, j.steps
	for _, r := range row.Runs {
		if err := noteFinished(r); err != nil {
			return cli.Usage(err)
		}
	}
	return nil
}

// noteFinished finds out whether the run is finished. A folder with a run of another recipe is an error.
func noteFinished(r *report.Run) error {
	if err := rundir.CheckRecipe(r.Out, r.Recipe, (*recipe.Recipe).Changes, ""); err != nil {
		return err
	}
	if result, err := rundir.ReadResult(r.Out); err == nil && result.Finished {
		r.State, r.Result = report.Finished, result
	}
	return nil
}

// runAll makes the runs that are left: the first seed of all rows, then the second, so that the
// table compares all rows early. Its error is an interruption or a table that cannot be written.
func (o *sweepOptions) runAll(ctx context.Context, stop <-chan struct{}, cmd *cobra.Command, rows []*report.Row, say *printer) error {
	n := 0
	for seed := range o.seeds {
		for _, row := range rows {
			n++
			r := row.Runs[seed]
			if r.State == report.Finished {
				continue
			}
			select {
			case <-stop:
				return cli.ErrInterrupted
			default:
			}
			say.line("\nRun %d of %d: %s, seed %d, in %s", n, len(rows)*o.seeds, row.Name, r.Seed, r.Place)
			err := o.runOne(ctx, stop, cmd, row, r, say)
			if errors.Is(err, cli.ErrInterrupted) || ctx.Err() != nil {
				return cli.ErrInterrupted
			}
			if err != nil {
				r.State, r.Failure = report.Failed, usererror.Sentence(err)
				say.line("  failed: %s", r.Failure)
			}
			if err := report.Tabulate(rows).Save(o.out); err != nil {
				return err
			}
		}
	}
	return nil
}

// runOne makes or continues one run through the code of metrix train.
func (o *sweepOptions) runOne(ctx context.Context, stop <-chan struct{}, cmd *cobra.Command, row *report.Row, r *report.Run, say *printer) error {
	t := o.runner
	t.out, t.resume, t.json = r.Out, !rundir.Vacant(r.Out), false
	j, err := o.prepare(ctx, r.Recipe, t.begun(), true, &printer{out: io.Discard}) // what is held out depends on the seed
	if err != nil {
		return err
	}
	if err := t.do(ctx, stop, cmd, j, say); err != nil {
		return err
	}
	result, err := rundir.ReadResult(r.Out)
	if err != nil {
		return err
	}
	r.State, r.Result = report.Finished, result
	return nil
}

// sweepTable prints a table for people.
func (p *printer) sweepTable(t *report.Table, file string) error {
	p.line("")
	if err := report.Print(p.out, t.Cells()); err != nil {
		return err
	}
	p.line("\n%s", report.Caption)
	for _, note := range t.Notes() {
		p.line("%s", note)
	}
	p.line("table       %s (also as .json, .svg and .png)", file)
	return nil
}
