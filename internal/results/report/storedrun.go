package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// StoredRun is a run in an output folder, finished or not.
type StoredRun struct {
	Name   string // what tables and pages call the run
	out    string // the output folder on this machine, which for a run in an object store is a copy
	Recipe *recipe.Recipe
	result *scoring.Result // the result so far, with the model's current threshold

	// The caller that compares runs sets the following fields from the runs' splits.
	Data      string   // names the dataset, if the runs have different ones
	Validates bool     // the run evaluates validation images; used only if the result does not tell
	Warnings  []string // clauses about the run's data
}

// RefitsHead reports whether the run is a head search that has fitted its head again after the test, with the test images included.
// With data.refit auto, the result says so. Otherwise the recipe decides.
func (r StoredRun) RefitsHead() bool {
	if r.result != nil && r.result.Tested != nil && r.Recipe.Data.Refit == "auto" {
		return r.result.Tested.Refitted
	}
	return r.Recipe.Searches() && r.Recipe.Data.Refit != "no"
}

// Folder returns where the files of the run are on this machine.
func (r StoredRun) Folder() string { return r.out }

// Result returns the run's result so far, with the model's current threshold.
func (r StoredRun) Result() *scoring.Result { return r.result }

// HideCalibrationPaths reduces the paths of a calibration's queries and index to their base names, for a text that is published.
// A calibration has set the model's threshold after training. The result is changed in place, for all copies of r.
func (r StoredRun) HideCalibrationPaths() {
	if s := r.result.ThresholdSource; s != nil && s.Calibration != nil {
		c := s.Calibration
		c.Queries = filepath.Base(c.Queries)
		c.Index = filepath.Base(c.Index)
	}
}

// TestWarnings returns what the test stage of the run has warned of.
func (r StoredRun) TestWarnings() []string {
	if r.result.Tested == nil {
		return nil
	}
	return r.result.Tested.Warnings
}

var errNoStep = errors.New("has not done a step yet")

// Read reads the recipe and the result so far from a run's output folder.
func Read(ctx context.Context, name, out string) (StoredRun, error) { return read(ctx, name, out, nil) }

// read is Read for a folder that may be the local copy of one in an object store, which mirror keeps. Such a copy has no checkpoints,
// so those are read in the store, at mirror.Address(out). For any other folder, mirror is nil, and Address returns out unchanged.
func read(ctx context.Context, name, out string, mirror *rundir.Mirror) (r StoredRun, err error) {
	r = StoredRun{Name: name}
	// If out is an address in an object store, Fetch downloads the run's small files. A folder on a disk is returned as it is.
	r.out, err = rundir.Fetch(ctx, out)
	if err != nil {
		return r, err
	}
	r.Recipe, err = rundir.ReadRecipe(r.out)
	if errors.Is(err, fs.ErrNotExist) { // on a cluster only the checkpoints have the recipe
		r.Recipe, err = rundir.StoredRecipe(mirror.Address(out))
		if err != nil {
			return r, fmt.Errorf("%s is not the output folder of a run: it has no recipe, and no checkpoint can be read: %w", out, err)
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
	// Without an amendment, as in a run without a test, the recipe's threshold applies. It is both the one in force (Threshold)
	// and the one that the run has asked for (OfRun), since no calibration has replaced it.
	if amendment == nil && statedThreshold != 0 {
		amendment = &scoring.Amendment{Threshold: &statedThreshold, OfRun: &statedThreshold}
	}
	r.result = scoring.Amended(r.result, amendment)
	return r, nil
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
