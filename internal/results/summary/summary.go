// Package summary summarises a run: its data, its scores before and after training, and what needs attention. The terminal, the
// report, the dashboard and --json all show this one summary. It is derived from the run's folder, of any release, and is never
// stored.
//
// The delivered model is the one that other commands take from the run. A head search fits several heads on cached features, and
// chooses one by validation. The twin of a run is the same recipe without mixup. A refit trains the selected model again with the
// held-out images. A catalogue is a dataset with few labelled images of each class, and unlabelled ones whose labels are guessed.
package summary

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// The states of a run.
const (
	Finished   = "finished"
	Unfinished = "unfinished"
	Failed     = "failed"
)

// Warning is something that needs attention, with what to do about it.
type Warning = scoring.Warning

// Run is the summary of a run. Its texts can contain the user's names, unescaped.
type Run struct {
	Name     string `json:"name"`
	State    string `json:"state"` // Finished, Unfinished or Failed
	Failure  string `json:"failure,omitempty"`
	Method   string `json:"method"`   // head search, head training, fine-tuning or training from scratch
	Backbone string `json:"backbone"` // the pretrained model, or else the architecture
	Data     Data   `json:"data"`

	ScoresOf string        `json:"scores_of"`        // scoring.OnTest, OnValidation or OnTraining
	Baseline string        `json:"baseline"`         // names the model before training: pretrained, untrained or earlier run
	Model    string        `json:"model,omitempty"`  // names the model after training: the chosen head, or its step
	Scores   []QueryScores `json:"scores,omitempty"` // for each kind of queries, such as those of known and of new classes
	Verdict  string        `json:"verdict"`          // the result in words

	SelectedOnTest bool `json:"selected_on_test"` // The test images have chosen Model, so its scores are optimistic.

	// Threshold is the threshold for "unknown", with its rates on the test images or in its calibration, if known.
	Threshold       *scoring.Effect          `json:"threshold,omitempty"`
	ThresholdSource *scoring.ThresholdSource `json:"threshold_source,omitempty"`
	Warnings        []Warning                `json:"warnings,omitempty"`   // the most important first
	Remarks         []string                 `json:"remarks,omitempty"`    // sentences that need no action
	Candidates      []scoring.Candidate      `json:"candidates,omitempty"` // the heads that a head search has compared
}

// Source is what a summary is derived from.
type Source struct {
	Folder  string // the run's local folder
	Recipe  *recipe.Recipe
	Result  *scoring.Result // the result so far, never nil; scoring.Amended must have given it the current threshold
	Twin    *scoring.Result // the result of the run without mixup; nil if there is none
	Failure string          // the error that ended the run, if one did
}

// New summarises a run.
func New(from Source) *Run {
	runRecipe := from.Recipe
	run := &Run{
		Name: runRecipe.Name, State: from.state(), Failure: from.Failure, Method: Method(runRecipe), Backbone: backbone(runRecipe),
		Data: from.data(), Baseline: Baseline(runRecipe, from.Result), Model: from.deliveredName(),
		Warnings: from.warnings(), Remarks: from.remarks(),
	}
	run.ScoresOf, run.Scores = from.scores()
	run.SelectedOnTest = from.Result.SelectedOnTest(runRecipe)
	run.Threshold, run.ThresholdSource = from.threshold(), from.Result.ThresholdSource
	// The notes are the warnings and remarks that the command has printed before and during the run. Their warnings come first.
	run.addNotes(rundir.ReadNotes(from.Folder))
	if final := from.Result.Final; final != nil {
		run.Candidates = final.Candidates
	}
	// The verdict comes last, since it reads State, ScoresOf and Scores.
	run.Verdict = from.verdict(run)
	return run
}

// threshold returns the model's threshold for "unknown", or nil if it has none. The model's current threshold takes precedence over
// that of the test. Tested is nil for a run that has not been tested.
func (s Source) threshold() *scoring.Effect {
	return cmp.Or(s.Result.Threshold, cmp.Or(s.Result.Tested, new(scoring.Tested)).Threshold)
}

// state returns Failed, Finished or Unfinished.
func (s Source) state() string {
	switch {
	case s.Failure != "":
		return Failed
	case s.Result.Finished:
		return Finished
	}
	return Unfinished
}

// Method says how a recipe trains.
func Method(r *recipe.Recipe) string {
	switch {
	case r.Searches():
		return "head search"
	case r.KeepsFeatures(): // The backbone is frozen, and its features are cached.
		return "head training"
	case r.Model.Pretrained != "":
		return "fine-tuning"
	}
	return "training from scratch"
}

// backbone names the pretrained model briefly, or the architecture if the run starts from scratch or from a checkpoint.
func backbone(r *recipe.Recipe) string {
	if strings.HasPrefix(filepath.Base(r.Model.Pretrained), "step-") { // the checkpoint of an earlier run
		return r.Model.Arch
	}
	if filepath.IsAbs(r.Model.Pretrained) {
		return filepath.Base(r.Model.Pretrained)
	}
	name, _, _ := strings.Cut(r.Model.Pretrained, "@") // without the revision
	return cmp.Or(name, r.Model.Arch)
}

// Baseline names the model of step 0.
func Baseline(r *recipe.Recipe, result *scoring.Result) string {
	// Untrained is the evaluation of step 0. Only if that is of the model of an earlier run does it have a Margin, by which later
	// evaluations must beat it.
	switch first := result.Untrained; {
	case first != nil && first.Margin > 0:
		return "earlier run"
	case r.Model.Pretrained != "":
		return "pretrained"
	}
	return "untrained"
}
