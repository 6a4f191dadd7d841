package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/recipe"
)

// This file reads a run from its output folder as a Ran, and converts such runs into a web page (package watch).

// Ran is a run in an output folder, finished or not.
type Ran struct {
	Name   string // what tables and pages call the run
	out    string // the output folder on this machine, which for a run in an object store is a copy
	Recipe *recipe.Recipe
	result *scoring.Result // the result so far, with the model's current threshold

	// The caller that compares runs sets the following fields from the runs' splits.
	Data      string   // names the dataset, if the runs have different ones
	Validates bool     // the run evaluates validation images; used only if the result does not tell
	Warnings  []string // clauses about the run's data
}

// RefitsHead reports whether the run is a head search whose delivered model has seen the images that it held out.
// With data.refit auto, the test stage has recorded whether the head was refitted. Otherwise the recipe decides.
func (r Ran) RefitsHead() bool {
	if r.result != nil && r.result.Tested != nil && r.Recipe.Data.Refit == "auto" {
		return r.result.Tested.Refitted
	}
	return r.Recipe.Searches() && r.Recipe.Data.Refit != "no"
}

// Folder returns where the files of the run are on this machine.
func (r Ran) Folder() string { return r.out }

// Result returns the run's result so far, with the model's current threshold.
func (r Ran) Result() *scoring.Result { return r.result }

// HideCalibrationPaths reduces the paths of a calibration's queries and index to their base names, for a text that is published.
// A calibration has set the model's threshold after training. The result is changed in place, for all copies of r.
func (r Ran) HideCalibrationPaths() {
	if s := r.result.ThresholdSource; s != nil && s.Calibration != nil {
		c := s.Calibration
		c.Queries = filepath.Base(c.Queries)
		c.Index = filepath.Base(c.Index)
	}
}

// TestWarnings returns what the test stage of the run has warned of.
func (r Ran) TestWarnings() []string {
	if r.result.Tested == nil {
		return nil
	}
	return r.result.Tested.Warnings
}

var errNoStep = errors.New("has not done a step yet")

// Read reads the recipe and the result so far from a run's output folder.
func Read(ctx context.Context, name, out string) (Ran, error) { return read(ctx, name, out, nil) }

// read is Read for a folder that may be the local copy of one in an object store, which mirror keeps. Such a copy has no checkpoints,
// so those are read in the store, at mirror.Address(out). For any other folder, mirror is nil, and Address returns out unchanged.
func read(ctx context.Context, name, out string, mirror *rundir.Mirror) (r Ran, err error) {
	r = Ran{Name: name}
	// If out is an address in an object store, Fetch downloads the run's small files. A folder on a disk is returned as it is.
	r.out, err = rundir.Fetch(ctx, out)
	if err != nil {
		return r, err
	}
	r.Recipe, err = rundir.ReadRecipe(r.out)
	if errors.Is(err, fs.ErrNotExist) { // on a cluster only the checkpoints have the recipe
		if r.Recipe, err = rundir.StoredRecipe(mirror.Address(out)); err != nil {
			err = fmt.Errorf("%s is not the output folder of a run: it has neither a recipe nor a checkpoint", out)
		}
	}
	if err != nil {
		return r, err
	}
	r.result, err = rundir.ResultSoFar(r.out)
	if errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("the run in %s %w", out, errNoStep)
	}
	if err != nil {
		return r, err
	}
	// An amendment has the threshold and other settings that the model was given after its checkpoint was written.
	amendment := rundir.DeliveredAmendment(ctx, mirror.Address(out))
	statedThreshold := r.Recipe.Eval.Threshold
	// Without an amendment, as in a run without a test, the recipe's threshold applies. OfRun is the one that the run has asked for.
	if amendment == nil && statedThreshold != 0 {
		amendment = &scoring.Amendment{Threshold: &statedThreshold, OfRun: &statedThreshold}
	}
	r.result = scoring.Amended(r.result, amendment)
	return r, nil
}

// newPage returns a page with the curves and the details of runs.
func newPage(runs []Ran) (*watch.Page, error) {
	// Keys is the table of the recipe keys in which the runs differ, and "key" heads its first column.
	p := &watch.Page{Note: "Written " + time.Now().Format("2 January 2006, 15:04") + ".", Keys: Differences("key", runs)}
	for _, r := range runs {
		shown, err := r.forPage()
		if err != nil {
			return nil, err
		}
		p.Runs = append(p.Runs, shown)
	}
	return p, nil
}

// forPage returns the run in the form that a page shows.
func (r *Ran) forPage() (*watch.Run, error) {
	curves, err := rundir.ReadHistory(r.out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A run can fail before it has a step log, and curves is then empty.
		return nil, err
	}
	curves.Images = r.kind()    // which images the run evaluates while it trains
	curves.Kept = r.keptModel() // the model that the run delivers so far
	shown := &watch.Run{
		Name:     r.Name,
		Finished: r.result.Ended(), // also if a refit is still pending
		History:  *curves,
		Phases:   r.result.PhaseSeconds,
		Recipe:   string(r.Recipe.Canonical()),
	}
	// The first table has the scores with fewer dimensions, in the words of the glossary. The second has the error rates of thresholds.
	shown.SizesCaption, shown.Sizes = SizeTable(r.result, output.GlossaryTerms)
	shown.TradeOffCaption, shown.TradeOff = TradeOff(r.result)
	// The table of thresholds starts expanded if its caption warns that validation and the test disagree.
	shown.TradeOffIsOpen = rateGap(r.result) != ""
	// The neighbours are the nearest images of some queries, which the page shows as examples.
	switch n, err := rundir.ReadNeighbours(r.out); {
	case err == nil:
		shown.Neighbours = []watch.Sample{{Neighbours: n}}
	case !errors.Is(err, fs.ErrNotExist): // runs of earlier versions lack the file
		return nil, err
	}
	shown.Facts = r.facts()
	if r.result.Finished && r.Recipe.Searches() { // A head search has one step, which is no training step.
		shown.Phases = nil
	}
	return shown, nil
}

// facts returns the lines of a page that say where the run began, how far it has come, and which checkpoint it has ended with.
func (r *Ran) facts() (facts []string) {
	result := r.result
	// Pretrained names the initial model, and Parent is its hash.
	if m := r.Recipe.Model; m.Parent != "" {
		facts = append(facts, fmt.Sprintf("Began from %s (checkpoint %.12s)", m.Pretrained, m.Parent))
	}
	if result.Pending != "" { // Training has ended, but a later stage, the refit, has not.
		return append(facts, fmt.Sprintf("Not finished: the %s is pending.", result.Pending))
	}
	if refit := result.Refit; refit != nil {
		facts = append(facts, fmt.Sprintf("Refitted in %d steps, with the parameter hash %s", refit.Steps, refit.ParameterHash))
	}
	if !result.Finished {
		return append(facts, fmt.Sprintf("Not finished: %d steps were done.", result.Steps))
	}
	work := fmt.Sprintf("%s in %s at %.0f images/s", count(int(result.Steps), "step", "steps"), count(result.Epochs, "epoch", "epochs"), result.ImagesPerSecond)
	if r.Recipe.Searches() {
		work = "Head search on cached features"
	}
	return append(facts,
		fmt.Sprintf("%s, on %s, with %s at the end", work, result.Engine, count(result.World, "worker", "workers")),
		"Last checkpoint "+result.Checkpoint,
		"Parameter hash "+result.ParameterHash+", of the last checkpoint",
	)
}

// Title says how a run trains, as in "multi_similarity, with Metrix (feature)".
func Title(r *recipe.Recipe) string {
	if r.Searches() {
		return "head chosen by validation"
	}
	loss := r.Loss.Form
	for _, t := range r.Loss.Terms() { // These are the further losses that are added to the first.
		loss += " + " + t.Form
	}
	if r.Mix.Level == "none" {
		return loss + ", without mixing"
	}
	return loss + ", with Metrix (" + r.Mix.Level + ")"
}
