package report

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/recipe"
)

// Ran is a run in an output folder, finished or not.
type Ran struct {
	Name   string
	out    string
	Recipe *recipe.Recipe
	result *rundir.Result // so far

	// Whoever compares runs sets the following from their splits.
	Data      string   // names the dataset, if the runs have different ones
	Validates bool     // see Run
	Warnings  []string // see Row
}

// Folder returns where the files of the run are on this machine.
func (r Ran) Folder() string { return r.out }

// TestWarnings returns what the test stage of the run has warned of.
func (r Ran) TestWarnings() []string {
	if r.result.Tested == nil {
		return nil
	}
	return r.result.Tested.Warnings
}

// Read reads what an output folder tells of its run.
func Read(ctx context.Context, name, out string) (r Ran, err error) {
	r = Ran{Name: name, out: out}
	if bucket.Is(out) {
		if r.out, err = rundir.Fetch(ctx, out); err != nil {
			return r, err
		}
	}
	if r.Recipe, err = rundir.ReadRecipe(r.out); errors.Is(err, fs.ErrNotExist) { // of a cluster: only the checkpoints have the recipe
		if r.Recipe, err = rundir.StoredRecipe(out); err != nil {
			err = fmt.Errorf("%s is not the output folder of a run: it has neither a recipe nor a checkpoint", out)
		}
	}
	if err != nil {
		return r, err
	}
	if r.result, err = rundir.ResultSoFar(r.out); errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("the run in %s has not done a step yet", out)
	}
	return r, err
}

// WritePage writes the page of runs with a table of their scores, which the note explains.
func WritePage(path, title, note string, table [][]string, runs []Ran) error {
	p := watch.Page{Title: title, Note: "Written " + time.Now().Format("2 January 2006, 15:04") + ". " + note, Table: Telling(table)}
	p.Keys = Differences("key", runs)
	for _, r := range runs {
		shown, err := r.show()
		if err != nil {
			return err
		}
		p.Runs = append(p.Runs, shown)
	}
	var b bytes.Buffer
	if err := p.Write(&b); err != nil {
		return err
	}
	return disk.WriteFile(path, b.Bytes())
}

// show is the run as a page shows it.
func (r *Ran) show() (*watch.Run, error) {
	c, err := rundir.ReadHistory(r.out)
	if err != nil {
		return nil, err
	}
	c.Images = r.kind()
	out := &watch.Run{Name: r.Name, History: *c, Phases: r.result.PhaseSeconds, Recipe: string(r.Recipe.Canonical())}
	out.SizesCaption, out.Sizes = SizeTable(r.result)
	out.TradeOffCaption, out.TradeOff = TradeOff(r.result)
	switch n, err := rundir.ReadNeighbours(r.out); {
	case err == nil:
		out.Neighbours = []watch.Sample{{Neighbours: n}}
	case !errors.Is(err, fs.ErrNotExist): // as in runs of earlier versions
		return nil, err
	}
	if m := r.Recipe.Model; m.Parent != "" {
		out.Facts = append(out.Facts, fmt.Sprintf("Began from %s (checkpoint %.12s)", m.Pretrained, m.Parent))
	}
	if r.result.Pending != "" {
		out.Facts = append(out.Facts, fmt.Sprintf("Not finished: the %s is pending.", r.result.Pending))
		return out, nil
	}
	if refit := r.result.Refit; refit != nil {
		out.Facts = append(out.Facts, fmt.Sprintf("Refitted in %d steps, with the parameter hash %s", refit.Steps, refit.ParameterHash))
	}
	if !r.result.Finished {
		out.Facts = append(out.Facts, fmt.Sprintf("Not finished: %d steps were done.", r.result.Steps))
		return out, nil
	}
	out.Facts = append(out.Facts,
		fmt.Sprintf("%d steps in %d epochs, %d workers at the end, %.0f images/s on %s", r.result.Steps, r.result.Epochs, r.result.World, r.result.ImagesPerSecond, r.result.Engine),
		"Last checkpoint "+r.result.Checkpoint, "Parameter hash "+r.result.ParameterHash+", of the last checkpoint",
	)
	return out, nil
}

// Title says how a run trains.
func Title(r *recipe.Recipe) string {
	if r.Searches() {
		return "head chosen by validation"
	}
	if r.Mix.Level == "none" {
		return r.Loss.Form + ", without mixing"
	}
	return r.Loss.Form + ", with Metrix (" + r.Mix.Level + ")"
}

// ReadOwn reads the run of an output folder, after its twin if it has one, and names them by how they train.
func ReadOwn(ctx context.Context, folders []string) (runs []Ran, err error) {
	runs = make([]Ran, len(folders))
	for i, folder := range folders {
		if runs[i], err = Read(ctx, "", folder); err != nil {
			return nil, err
		}
		runs[i].Name = Title(runs[i].Recipe)
	}
	return runs, nil
}

// Summarize returns the summary of the runs that ReadOwn has read.
func Summarize(runs []Ran) *summary.Run { return summary.New(source(runs)) }

func source(runs []Ran) summary.Source {
	own := runs[len(runs)-1]
	from := summary.Source{Folder: own.out, Recipe: own.Recipe, Result: own.result}
	if len(runs) > 1 {
		from.Twin = runs[0].result
	}
	return from
}

// WriteOwn writes the report of an output folder, of its run and its twin, finished or not, and returns its path and their table.
func WriteOwn(ctx context.Context, out string, folders []string) (page string, table [][]string, err error) {
	runs, err := ReadOwn(ctx, folders)
	if err != nil {
		return "", nil, err
	}
	table, of := AllScores(runs)
	page = rundir.ReportFile(out)
	return page, table, WritePage(page, runs[0].Recipe.Name, strings.Join(of, " "), table, runs)
}
