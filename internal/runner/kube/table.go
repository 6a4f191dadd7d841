package kube

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/runner/sweep"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Row places a run in the table of its sweep. Unlike report.Row, it can be sent to a pod, as JSON. A sweep trains recipes at the
// points of a grid of settings, with several seeds.
type Row struct {
	Name      string               // the recipe's name, followed by the settings
	File      string               // the recipe's file
	Baseline  string               // the Name of the row with the same loss and without mixup; may be empty
	Point     []report.Setting     // the row's point of the grid
	Published []retrieval.RecallAt // the scores in the recipe's paper
	Warnings  []string             // clauses about the run's data
	Seed      uint64               // the run's seed

	// The remaining fields are copies of those in report.Row, which explains how they relate.

	InBuiltInSweep bool              `json:"OfTable,omitempty"` // a built-in sweep, such as paper/sop, has named the recipe
	Fidelity       string            `json:",omitempty"`        // how closely the recipe follows its paper
	Overridden     []string          `json:",omitempty"`        // the keys in which the row departs from its recipe's file
	Chosen         map[string]string `json:",omitempty"`        // the values that the user has stated, by key
	Kept           []string          `json:",omitempty"`        // the keys in which a stored run keeps other values than a new run would get
}

// rowOf returns the Row of one seed's run. It first removes published scores from row that do not apply to the job's dataset.
func rowOf(j *job.Job, row *report.Row, seed uint64) *Row {
	sweep.MatchPublished(row, j)
	portable := &Row{
		Name: row.Name, File: row.File, Point: row.Point, Published: row.Published, Seed: seed, Warnings: slices.Clone(row.Warnings),
		InBuiltInSweep: row.InBuiltInSweep, Fidelity: row.Fidelity, Overridden: row.Overridden, Chosen: row.Chosen, Kept: row.Kept,
	}
	if row.Baseline != nil {
		portable.Baseline = row.Baseline.Name
	}
	// Split is nil if the dataset is not available here. NotComparable has the notes on how it differs from the published benchmark.
	if j.Split != nil {
		portable.Warnings = append(portable.Warnings, j.Split.NotComparable()...)
	}
	return portable
}

// Table writes the table of metrix sweep to the folder of some runs, which may be in an object store. The runs of one
// Row.Name, one for each seed, share a row. A baseline must come before the rows that name it. Every run must have a Row, and
// must have finished or have a Failure.
func Table(ctx context.Context, out string, runs []Planned, events event.Sink) (_ *report.Table, err error) {
	// For an object store, OpenMirror sets out to the folder of a local copy, and Close uploads the table from there. For a folder on a
	// disk, the mirror is nil, and Close does nothing.
	mirror, err := rundir.OpenMirror(ctx, &out)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, mirror.Close(ctx)) }()
	var rows []*report.Row
	rowByName := map[string]*report.Row{}
	var chosenByPods []recipe.Engine // the engine settings of the finished runs whose pods have chosen the precision
	for _, entry := range runs {
		row := rowByName[entry.Row.Name]
		if row == nil {
			row = &report.Row{
				Name: entry.Row.Name, File: entry.Row.File, Point: entry.Row.Point, Published: entry.Row.Published,
				Baseline: rowByName[entry.Row.Baseline], Steps: entry.Outline.Steps,
				InBuiltInSweep: entry.Row.InBuiltInSweep, Fidelity: entry.Row.Fidelity, Overridden: entry.Row.Overridden,
				Chosen: entry.Row.Chosen,
			}
			rowByName[row.Name] = row
			rows = append(rows, row)
		}
		row.Warn(entry.Row.Warnings...)
		loaded, err := entry.tableRun(ctx, filepath.Join(out, entry.Folder))
		if err != nil {
			return nil, err
		}
		row.Runs = append(row.Runs, loaded)
		plannedRecipe, err := entry.recipe()
		if err != nil {
			return nil, err
		}
		// AnyPrecision says that the pods have chosen the precision, so it is no difference from the plan.
		if entry.AnyPrecision {
			plannedRecipe.Engine.Precision = loaded.Recipe.Engine.Precision
		}
		// Keep adds to row.Kept, which lists the keys in which a stored run keeps other values than a new run would have.
		row.Keep(entry.Row.Kept...)
		row.Keep(job.DifferingKeys(loaded.Recipe, plannedRecipe)...) // The planning may have missed a stored run that the pods saw.
		if entry.AnyPrecision && loaded.State == report.Finished {
			chosenByPods = append(chosenByPods, loaded.Recipe.Engine)
		}
	}
	if hardwareDiffered(chosenByPods) {
		for _, row := range rows {
			row.Warn("the runs had GPUs or processors of several kinds, so some trained in bf16 and others in f32")
		}
	}
	// other is an earlier table in the folder with finished runs that the new table would lose.
	other, err := report.FindOtherTable(ctx, mirror, out, rows)
	if other != nil {
		events.Noticef("%s", other.Note())
		err = other.CopyAside(ctx)
	}
	if err != nil {
		return nil, err
	}
	table := report.Tabulate(rows)
	return table, table.Save(out)
}

// hardwareDiffered reports whether the precisions that pods have chosen show hardware of several kinds. It compares only runs with the
// same engine.isa, since that key can change the choice on one processor: with AMX, auto gets f32 and avx512_core_bf16 gets bf16.
func hardwareDiffered(chosenByPods []recipe.Engine) bool {
	precisionByISA := map[string]string{}
	for _, e := range chosenByPods {
		if earlier, found := precisionByISA[e.ISA]; found && earlier != e.Precision {
			return true
		}
		precisionByISA[e.ISA] = e.Precision
	}
	return false
}

// tableRun reads a run from out, its folder on this machine, which may be a copy of p.Out. If the run's Job has failed, nothing is read:
// a result in the folder would be that of an earlier command.
func (p Planned) tableRun(ctx context.Context, out string) (r *report.Run, err error) {
	r = &report.Run{Seed: p.Row.Seed, Out: out, Place: p.Out, State: report.Failed, Failure: p.Failure}
	if p.Failure != "" {
		r.Recipe, err = p.recipe()
		return r, err
	}
	r.State = report.Finished
	r.Result, err = rundir.ReadResult(out)
	if err != nil {
		return nil, err
	}
	// The recipe is the first that exists of three: the folder's, the checkpoints', and the planned one.
	r.Recipe, err = rundir.Begun(out)
	if r.Recipe == nil && err == nil { // The workers of a control plane leave the recipe only in the checkpoints.
		r.Recipe, err = rundir.FindRecipe(ctx, p.Out)
	}
	if r.Recipe == nil && err == nil {
		r.Recipe, err = p.recipe()
	}
	return r, err
}
