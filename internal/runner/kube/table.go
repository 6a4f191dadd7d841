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
	"github.com/metrixml/metrix/retrieval"
)

// Row places a run in the table of its sweep. Unlike report.Row, it can be sent to a pod.
type Row struct {
	Name, File, Baseline string // Baseline is the Name of another row
	Point                []report.Setting
	Published            []retrieval.RecallAt
	Warnings             []string
	Seed                 uint64

	// These are the fields of report.Row. OfTable says that a built-in table has named the recipe, and Fidelity how closely the recipe
	// follows its paper. Overridden has the keys in which the row differs from its recipe, and Chosen the values that the user has stated.
	OfTable    bool     `json:",omitempty"`
	Fidelity   string   `json:",omitempty"`
	Overridden []string `json:",omitempty"`

	Chosen map[string]string `json:",omitempty"`
	Kept   []string          `json:",omitempty"` // the keys in which a stored run keeps other values than a new run would have
}

// rowOf returns the Row of one seed's run. It first removes published scores from row that do not apply to the job's dataset.
func rowOf(j *job.Job, row *report.Row, seed uint64) *Row {
	sweep.MatchPublished(row, j)
	r := &Row{
		Name: row.Name, File: row.File, Point: row.Point, Published: row.Published, Seed: seed, Warnings: slices.Clone(row.Warnings),
		OfTable: row.OfTable, Fidelity: row.Fidelity, Overridden: row.Overridden, Chosen: row.Chosen, Kept: row.Kept,
	}
	if row.Baseline != nil {
		r.Baseline = row.Baseline.Name
	}
	if j.Split != nil {
		r.Warnings = append(r.Warnings, j.Split.NotComparable()...)
	}
	return r
}

// Table writes the table of metrix sweep to the folder of some runs, which may be in an object store. The runs of one
// Row.Name, one for each seed, share a row. A baseline must come before the rows that name it.
func Table(ctx context.Context, out string, runs []Planned, events event.Sink) (_ *report.Table, err error) {
	// For an object store, OpenMirror sets out to the folder of a local copy.
	stored, err := rundir.OpenMirror(ctx, &out)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stored.Close(ctx)) }()
	var rows []*report.Row
	named := map[string]*report.Row{}
	precisions := map[string]bool{} // the precisions that the pods of finished runs have chosen
	for _, p := range runs {
		row := named[p.Row.Name]
		if row == nil {
			row = &report.Row{
				Name: p.Row.Name, File: p.Row.File, Point: p.Row.Point, Published: p.Row.Published,
				Baseline: named[p.Row.Baseline], Steps: p.Outline.Steps, Warnings: slices.Clone(p.Row.Warnings),
				OfTable: p.Row.OfTable, Fidelity: p.Row.Fidelity, Overridden: p.Row.Overridden, Chosen: p.Row.Chosen,
			}
			named[row.Name] = row
			rows = append(rows, row)
		}
		r, err := p.tableRun(ctx, filepath.Join(out, p.Folder))
		if err != nil {
			return nil, err
		}
		row.Runs = append(row.Runs, r)
		planned, err := p.recipe()
		if err != nil {
			return nil, err
		}
		// AnyPrecision says that the pods have chosen the precision, so it is no difference from the plan.
		if p.AnyPrecision {
			planned.Engine.Precision = r.Recipe.Engine.Precision
		}
		// The row notes the keys in which a stored run keeps other values than a new run would have.
		row.Keep(p.Row.Kept...)
		row.Keep(job.DifferingKeys(r.Recipe, planned)...) // Only its pods may have seen the stored run.
		if p.AnyPrecision && r.State == report.Finished {
			precisions[r.Recipe.Engine.Precision] = true
		}
	}
	if len(precisions) > 1 {
		for _, row := range rows {
			row.Warn("the runs had GPUs or processors of several kinds, so some trained in bf16 and others in f32")
		}
	}
	// other is an earlier table in the folder with finished runs that the new table would lose. Keep copies it aside.
	other, err := report.FindOtherTable(ctx, stored, out, rows)
	if other != nil {
		events.Noticef("%s", other.Note())
		err = other.Keep(ctx)
	}
	if err != nil {
		return nil, err
	}
	table := report.Tabulate(rows)
	return table, table.Save(out)
}

// tableRun reads a run from its folder on this machine. The result of a failed Job is that of an earlier command, and does not count.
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
